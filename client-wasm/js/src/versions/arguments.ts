/** Checks the arguments of calls on versions. On the wire, an empty or absent value often asks for something wider. */

import type { VersionSelector } from "../get.js";
import { encode } from "../protobuf.js";
import { isDate } from "../realm.js";
import { check, text, wrongType } from "../words.js";

/** Far above the ids that nodes make. */
const VERSION_ID_LENGTH_MAX = 1_024;

/** Never empty: a purge without an id removes every version. */
export function versionIdOf(value: unknown): string {
  const id = text(value, "the version id");
  check(id !== "" && id.length <= VERSION_ID_LENGTH_MAX, "the version id must be the versionId of an entry of versions.list()");
  return id;
}

/** Makes a get read this version. */
export function selecting(versionId: string): VersionSelector {
  const id = versionIdOf(versionId);
  return { get: encode([[5, id]]), chunk: encode([[7, id]]) };
}

export function unixMsOf(value: unknown, what: string): number {
  if (!isDate(value)) {
    throw wrongType(what, "a Date", value);
  }
  check(value.getTime() >= 0, `${what} must be a valid date from 1970 on`);
  return value.getTime();
}

/** 1 or 0. Truthiness would read "false" as true. */
export function flagOf(value: unknown, what: string): number {
  if (value !== undefined && typeof value !== "boolean") {
    throw wrongType(what, "true or false", value);
  }
  return value ? 1 : 0;
}
