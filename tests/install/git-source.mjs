// Settings of the routes that build the repository's last commit.

import { join, resolve } from "node:path";
import { pathToFileURL } from "node:url";

import { REPOSITORY } from "./project.mjs";

export const GIT_URL = pathToFileURL(REPOSITORY).href;

/** Shows progress, and makes an inherited CARGO_TARGET_DIR absolute, since the build runs in another folder. */
export function buildOptions(subfolder = "") {
  const target = process.env.CARGO_TARGET_DIR;
  return { verbose: true, ...(target && { env: { CARGO_TARGET_DIR: resolve(join(target, subfolder)) } }) };
}
