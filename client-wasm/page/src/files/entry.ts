/** A row of the file list, and its presentation. */

import type { ObjectInfo } from "holdfast";

/** Nodes resize no larger file. */
const PICTURE_BYTES_MAX = 64 << 20;

/** A folder is its prefix. */
export type Entry = string | ObjectInfo;

export function keyOf(entry: Entry): string {
  return typeof entry === "string" ? entry : entry.key;
}

/** The prefix up to and including its last slash. */
export function folderOf(prefix: string): string {
  return prefix.slice(0, prefix.lastIndexOf("/") + 1);
}

export function nameOf(entry: Entry): string {
  if (typeof entry === "string") return entry.split("/").at(-2) || "/";
  // S3 clients create empty objects whose keys end in a slash.
  return entry.key.slice(entry.key.lastIndexOf("/") + 1) || "(folder marker)";
}

export function kindOf(entry: Entry): "folder" | "image" | "video" | "audio" | "text" | "other" {
  if (typeof entry === "string") return "folder";
  if (isResizable(entry)) return "image";
  const type = entry.contentType.toLowerCase();
  const major = (["image", "video", "audio", "text"] as const).find((each) => type.startsWith(`${each}/`));
  return major ?? (/[/+-](json|ndjson|xml|javascript|yaml|toml|sh|sql)\s*(;|$)/.test(type) ? "text" : "other");
}

export function isPdf({ key, contentType, contentEncoding }: ObjectInfo): boolean {
  if (contentEncoding) return false;
  // Many S3 clients give every object this type.
  if (contentType.endsWith("/octet-stream")) return /\.pdf$/i.test(key);
  return /^application\/(x-)?pdf\b/i.test(contentType);
}

/** Whether to ask a node to resize it. The node judges by content, so it may still refuse. */
export function isResizable({ key, size, contentType, contentEncoding }: ObjectInfo): boolean {
  if (size === 0 || size > PICTURE_BYTES_MAX || contentEncoding) return false;
  // Many S3 clients give every object this type.
  if (contentType.endsWith("/octet-stream")) return /\.(jpe?g|png|webp|gif|hei[cf])$/i.test(key);
  return /^image\/(jpe?g|png|webp|gif|hei[cf])\b/i.test(contentType);
}
