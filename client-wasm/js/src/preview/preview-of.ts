/** Reads what `describe` has stored. Any uploader can write metadata, so none of it is passed on as it is. */

import { thumbHashToApproximateAspectRatio, thumbHashToDataURL } from "thumbhash";

import type { ObjectInfo } from "../types.js";

const PIXELS = /^[1-9]\d{0,4}$/;
/** Valid base64 of 15 to 26 bytes. A ThumbHash has 17 to 25. */
const THUMBHASH = /^([a-z\d+/]{4}){5,8}([a-z\d+/]{2}(==)?|[a-z\d+/]{3}=?)?$/i;

/** Missing or malformed values are left out. */
export interface Preview {
  /** Pixels as displayed, from 1 to 99,999. Both dimensions are there, or neither. */
  readonly width?: number;
  readonly height?: number;
  /** The `data:` URL of a blurred PNG of at most 32 pixels a side. */
  readonly placeholder?: string;
}

/** A grid asks again on every render. */
const placeholders = new WeakMap<object, { readonly hash: string; readonly url: string | undefined }>();

/** Sends no request, and works on servers too. */
export function previewOf(object: Pick<ObjectInfo, "metadata">): Preview {
  const metadata = object?.metadata;
  if (typeof metadata !== "object" || metadata === null) {
    throw new TypeError("previewOf: the argument must be an object of a listing, head or put");
  }
  const { width = "", height = "", thumbhash: hash = "" } = metadata;
  if (placeholders.get(metadata)?.hash !== hash) {
    placeholders.set(metadata, { hash, url: THUMBHASH.test(hash) ? placeholderOf(hash) : undefined });
  }
  const placeholder = placeholders.get(metadata)?.url;
  return { ...(PIXELS.test(width) && PIXELS.test(height) && { width: Number(width), height: Number(height) }), ...(placeholder && { placeholder }) };
}

function placeholderOf(base64: string): string | undefined {
  const hash = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  const ratio = thumbHashToApproximateAspectRatio(hash);
  return ratio > 0 && ratio < Infinity ? thumbHashToDataURL(hash) : undefined;
}
