/** Files and folders as keys. A folder's path ends with a slash. */

import type { ObjectInfo } from "holdfast";

/** A file, or a folder's prefix. */
export type Item = ObjectInfo | string;

export function pathOf(item: Item): string {
  return typeof item === "string" ? item : item.key;
}

export function isFolder(path: string): boolean {
  return path.endsWith("/");
}

export function nameOf(path: string): string {
  return /([^/]*)\/?$/.exec(path)?.[1] ?? "";
}

export function parentOf(path: string): string {
  return path.replace(/[^/]*\/?$/, "");
}

/** "image.jpg" becomes "image (2).jpg", and "Trip/" becomes "Trip (2)/". */
export function numberedPath(path: string, number: number): string {
  return path.replace(isFolder(path) ? /(\/)$/ : /(\.\w+)?$/, ` (${number})$1`);
}

/** Whether `path` is `outer`, or inside it. */
export function covers(outer: string, path: string): boolean {
  return isFolder(outer) ? path.startsWith(outer) : path === outer;
}

/** The folders from `root` down to `folder`, including both. */
export function trailOf(root: string, folder: string): string[] {
  const trail = [];
  for (let path = folder; path.startsWith(root); path = parentOf(path)) {
    trail.unshift(path);
  }
  return trail;
}

/** Leaves out the paths that are inside another one. Search results can hold a folder together with its files. */
export function outermost(paths: readonly string[]): string[] {
  const folders = paths.filter(isFolder);
  return paths.filter((path) => !folders.some((folder) => folder !== path && covers(folder, path)));
}

/** The deepest folder that contains all of `paths`. */
export function commonFolder(paths: readonly string[]): string {
  let folder = parentOf(paths[0] ?? "");
  for (const path of paths) {
    while (!parentOf(path).startsWith(folder)) {
      folder = parentOf(folder);
    }
  }
  return folder;
}
