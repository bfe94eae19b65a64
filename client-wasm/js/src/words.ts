/**
 * Checks of what applications pass in, before the core sees it: TypeScript's types are only promises, and what is no text
 * would take the core down, with every call under way.
 */

import { InvalidError } from "./errors.js";

/** `value`, if it is a whole text. `what`: its name in the error. */
export function text(value: unknown, what: string): string {
  if (typeof value !== "string") {
    throw new InvalidError({ code: "invalid", message: `${what} must be a string, not ${value === null ? "null" : typeof value}` });
  }
  if (/\p{Cs}/u.test(value)) {
    // It would be stored as another text, the same for many.
    throw new InvalidError({ code: "invalid", message: `${what} contains a lone surrogate: was it cut within an emoji?` });
  }
  return value;
}

/** Names and values in turn, as the core takes them. */
export function metadataOf(metadata: Readonly<Record<string, string>> = {}): string[] {
  return Object.entries(metadata).flatMap(([name, value]) => [text(name, "a metadata name"), text(value, `the metadata ${name}`)]);
}
