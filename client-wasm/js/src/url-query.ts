/** The query of an object's URL. Its parameters always come in one order, so equal options give equal URLs, which caches need. */

import { versionOf } from "./conditions.js";
import type { UrlOptions } from "./types.js";
import type { ObjectRef } from "./url-types.js";
import { check, shown, text, wrongType } from "./words.js";

/** The nodes' limits. */
const PIXELS_MAX = 4_096;
const KEY_BYTES_MAX = 1_024;
/** More than any layout needs. */
const CANDIDATES_MAX = 64;

/** Checked parameters; an absent one is empty. They are declared in the order of a signer's MAC. */
export type Parameters = Readonly<Record<"version" | "width" | "height" | "fit" | "quality" | "format", string>>;

/** Throws `invalid` for a value that a node would refuse. */
export function parametersOf({ version, width, height, fit, quality, format }: UrlOptions): Parameters {
  return {
    version: versionOf(version ?? "", "the version"),
    width: whole(width, "width", PIXELS_MAX),
    height: whole(height, "height", PIXELS_MAX),
    fit: oneOf(fit, "fit", ["cover", "contain"]),
    quality: whole(quality, "quality", 100),
    format: oneOf(format, "format", ["jpeg", "png", "webp", "auto"]),
  };
}

/** Without a `?`. Empty parameters are left out. */
export function queryOf(parameters: Readonly<Record<string, string>>, download: UrlOptions["download"] = false): string {
  const all = { ...parameters, download: download === true ? "" : text(download || "", "download") };
  const pairs = Object.entries(all).map(([name, value]) => value && `${name}=${encodeURIComponent(value)}`);
  return [...pairs, download === true && "download"].filter(Boolean).join("&");
}

/** The key, and the options with the object's version unless they have their own. */
export function resolved(object: ObjectRef, options: UrlOptions): [key: string, options: UrlOptions] {
  if (typeof object !== "object" || object === null) {
    return [text(object, "the key"), options];
  }
  return [text(object.key, "the key"), options.version === undefined ? { ...options, version: object.version } : options];
}

/** Refuses a key that no object can have, in the core's words. */
export function checkKey(key: string): void {
  check(key !== "", "the key is empty: give 1 to 1024 bytes of UTF-8");
  check(new TextEncoder().encode(key).byteLength <= KEY_BYTES_MAX, "the key is longer than 1024 bytes");
  check(!/\p{Cc}/u.test(key), "the key contains a control character, such as NUL or a line break");
  check(!/(^|\/)\.\.?(\/|$)/.test(key), "'.' and '..' cannot be path segments of a key: URLs drop them");
}

/** `folder`, if it can be in a URL. Browsers would resolve `.` and `..` to another folder. */
export function folderOf(folder: string): string {
  check(text(folder, "the folder").endsWith("/") && !/(^|\/)\.\.?\//.test(folder), `a folder must end with "/" and have no "." or ".." in its path, unlike ${shown(folder)}`);
  return folder;
}

/** The value of a `srcset` attribute, with one URL for each width. */
export function srcsetOf(widths: readonly number[], options: UrlOptions, urlOf: (options: UrlOptions) => string): string {
  if (!Array.isArray(widths)) {
    throw wrongType("the widths", "an array", widths);
  }
  check(widths.length > 0 && widths.length <= CANDIDATES_MAX, `a srcset needs 1 to ${CANDIDATES_MAX} widths, not ${widths.length}`);
  const box = parametersOf(options);
  check(box.height === "" || box.width !== "", "a srcset's height needs a width: together they give the aspect ratio");
  return [...new Set(widths)].map((given) => {
    const width = Number(whole(given ?? 0, "a width", PIXELS_MAX));
    const height = box.height === "" ? undefined : Math.max(1, Math.round((width * Number(box.height)) / Number(box.width)));
    return `${urlOf({ ...options, width, height, format: options.format ?? "auto" })} ${width}w`;
  }).join(", ");
}

function whole(value: number | undefined, name: string, max: number): string {
  check(value == null || (Number.isInteger(value) && value >= 1 && value <= max), `${name} must be a whole number from 1 to ${max}, not ${shown(value)}`);
  return `${value ?? ""}`;
}

function oneOf(value: string | undefined, name: string, allowed: readonly string[]): string {
  check(value == null || allowed.includes(value), `${name} must be one of ${allowed.join(", ")}, not ${shown(value)}`);
  return value ?? "";
}
