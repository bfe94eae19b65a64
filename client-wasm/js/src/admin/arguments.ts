/** Checks arguments before they are encoded. */

import { normalised, OVERWRITE } from "../safeguards.js";
import { AdminError } from "./error.js";

/** Refuses options that ask for a protection that the changing RPC `method` cannot give. */
export function refuseSafeguards(method: string, options: object | null): void {
  for (const [name, value] of Object.entries(options ?? {})) {
    const word = normalised(name);
    if (word === "dryrun" && value) {
      throw new AdminError("invalid", `this call has no option "${name}". Only planLayout and expire can preview a change.`);
    }
    if (OVERWRITE.test(word) && value === false && method.startsWith("Put")) {
      throw new AdminError("invalid", `this call has no option "${name}". It replaces an entry of the same name: list them first.`);
    }
  }
}

export function texts<Fields extends Record<string, string>>(fields: Fields): Fields {
  for (const [name, value] of Object.entries(fields)) text(value, name);
  return fields;
}

export function list(values: readonly string[], name: string): string[] {
  if (!Array.isArray(values)) throw new AdminError("invalid", `${name} must be an array`);
  return values.map((value) => text(value, `each of ${name}`));
}

/** protobuf-es would send null as an empty string, which as a key's bucket or prefix means all. */
export function text(value: unknown, name: string): string {
  if (typeof value !== "string") throw new AdminError("invalid", `${name} must be a string`);
  return value;
}

/** Never 0, which on the wire means no expiry. */
export function unixMs(value: Date, name: string): bigint {
  if (!(value instanceof Date && value.getTime() > 0)) throw new AdminError("invalid", `${name} must be a Date in the future`);
  return BigInt(value.getTime());
}

export function unsigned(value: number, name: string): number {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new AdminError("invalid", `${name} must be a non-negative integer`);
  return value;
}
