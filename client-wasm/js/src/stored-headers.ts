/** The HTTP headers that are stored with an object: their option names, and their names on the wire. */

import { isDate } from "./realm.js";
import type { StoredHeaderOptions, StoredHeaders } from "./types.js";
import { text } from "./words.js";

/** Option and header names. */
export const STORED_HEADERS: readonly (readonly [keyof StoredHeaders, string])[] = [
  ["cacheControl", "cache-control"],
  ["contentDisposition", "content-disposition"],
  ["contentEncoding", "content-encoding"],
  ["contentLanguage", "content-language"],
  ["expires", "expires"],
];

/** Header names and values in turn, as the core takes them. */
export function headerListOf(options: StoredHeaderOptions): string[] {
  return STORED_HEADERS.flatMap(([option, header]) => {
    const value = options[option] ?? "";
    const isValidDate = isDate(value) && !Number.isNaN(value.getTime());
    return value === "" ? [] : [header, isValidDate ? value.toUTCString() : text(value, option)];
  });
}

/** The fields of an ObjectInfo for the headers that a node returned. */
export function headerFieldsOf(headers: Readonly<Record<string, string>>): StoredHeaders {
  return Object.fromEntries(STORED_HEADERS.filter(([, header]) => header in headers).map(([option, header]) => [option, headers[header]]));
}
