/**
 * Checks of what applications pass in, before the core sees it: TypeScript's types are only promises, and what is no text
 * would take the core down, with every call under way.
 */

import { InvalidError } from "./errors.js";
import { isMap, tagOf } from "./realm.js";

/** `value`, if it is a whole text. `what`: its name in the error. */
export function text(value: unknown, what: string): string {
  if (typeof value !== "string") {
    throw wrongType(what, "a string", value);
  }
  if (/\p{Cs}/u.test(value)) {
    // It would be stored as another text, the same for many.
    throw new InvalidError({ code: "invalid", message: `${what} contains a lone surrogate: was it cut within an emoji?` });
  }
  return value;
}

/** `value`, if its properties are its content. A Map or a Promise would read as empty, and a string as its characters. */
export function record<T>(value: T, what: string): T & object {
  if (typeof value !== "object" || value === null || Symbol.iterator in value || (tagOf(value) !== "Object" && Object.keys(value).length === 0)) {
    throw wrongType(what, "a plain object", value);
  }
  return value;
}

/** Names and values in turn, as the core takes them. */
export function metadataOf(metadata: unknown): string[] {
  // Working programs pass `condition && { … }`, or the `[]` that some JSON encoders write for an empty map.
  if (!metadata || (Array.isArray(metadata) && metadata.length === 0)) {
    return [];
  }
  const entries = isMap(metadata) ? [...metadata] : Object.entries(record(metadata, "the metadata"));
  return entries.flatMap(([name, value]) => [text(name, "a metadata name"), text(value, `the metadata ${name}`)]);
}

/** The error for an argument of another type than `expected`. */
export function wrongType(what: string, expected: string, value: unknown): InvalidError {
  const type = value === null ? "null" : typeof value === "object" && tagOf(value) !== "Object" ? tagOf(value) : typeof value;
  return new InvalidError({ code: "invalid", message: `${what} must be ${expected}, not ${type}` });
}

/** Throws `invalid` with `message` unless the condition holds. */
export function check(holds: boolean, message: string): asserts holds {
  if (!holds) {
    throw new InvalidError({ code: "invalid", message });
  }
}

/** A refused value, for its error. */
export function shown(value: unknown): string {
  return typeof value === "string" ? JSON.stringify(value.slice(0, 100)) : Object(value) === value ? tagOf(value) : String(value);
}
