/** Checks the types of arguments before they are encoded. */

import { AdminError } from "./error.js";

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
