// Finds the files of large objects in a data folder. A running node moves each into a bin, about 10 s after a record names it.

import { readdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";

import { until } from "./wait.mjs";

const FLAT_DIRECTORIES = ["incoming", "uploads", "joined"];
const BINS_DIRECTORY = "bodies";

/** The paths of a folder's plain files and manifests, one for each name. */
export const uploadFiles = (folder) => firstPaths(folder).filter((path) => isUploadFile(basename(path)));

/** The paths of the links to the parts of a folder's joined uploads, one for each name. */
export const partLinks = (folder) => firstPaths(folder).filter((path) => isPartLink(basename(path)));

/** Whether `name` is that of a plain file, `ID`, or of a manifest, `ID.joined`. */
export const isUploadFile = (name) => !name.includes(".") || name.endsWith(".joined");

export const isInBin = (path) => basename(dirname(dirname(path))) === BINS_DIRECTORY;

/** Waits until `list` finds some files, all of them in their bins. Resolves to their paths, which no longer change. */
export async function untilInBins(folder, list = firstPaths) {
  let paths;
  await until(`the files of ${folder} are in their bins`, () => {
    paths = list(folder);
    return paths.length > 0 && paths.every(isInBin);
  });
  return paths;
}

/**
 * Yields every path, in the order in which a file passes through the directories. A move links before it unlinks, so a file that
 * vanishes from one path is yielded again with the next.
 */
export function* walkUploadPaths(folder) {
  for (const directory of FLAT_DIRECTORIES) yield* entries(join(folder, directory));
  for (const bin of entries(join(folder, BINS_DIRECTORY))) yield* entries(bin);
}

/** A link is named `PART.ID`. `ID.ID` is a manifest that is being written or removed. */
function isPartLink(name) {
  const [part, id] = name.split(".");
  return !isUploadFile(name) && part !== id;
}

/** A node uses the first path of a file that has two. */
function firstPaths(folder) {
  const paths = new Map();
  for (const path of walkUploadPaths(folder)) {
    if (!paths.has(basename(path))) paths.set(basename(path), path);
  }
  return [...paths.values()];
}

function entries(directory) {
  try {
    return readdirSync(directory).map((name) => join(directory, name));
  } catch (error) {
    if (error.code === "ENOENT") return [];
    throw error;
  }
}
