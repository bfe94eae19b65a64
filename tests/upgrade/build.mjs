// Builds a release or the working tree. Each function returns the paths of the node binary and of the npm package's dist folder.

import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const REPOSITORY = fileURLToPath(new URL("../../", import.meta.url));
const PACKAGE = "client-wasm/js/dist";

export const WORKING_TREE_PACKAGE = join(REPOSITORY, PACKAGE);

export function buildReleased(commit) {
  const folder = join(REPOSITORY, "target/released", commit);
  extract(commit, folder);
  // With a target folder shared through the environment, one version's binary would overwrite the other's.
  const target = join(folder, "target");
  const env = { ...process.env, CARGO_TARGET_DIR: target };
  run("cargo", ["xtask", "page"], { cwd: folder, env });
  run("cargo", ["build", "--release", "-p", "node"], { cwd: folder, env });
  return { binary: join(target, "release/node"), packageFolder: join(folder, PACKAGE) };
}

export function buildWorkingTree() {
  run("cargo", ["xtask", "build"]);
  const metadata = execFileSync("cargo", ["metadata", "--no-deps", "--format-version", "1"], { cwd: REPOSITORY });
  return { binary: join(JSON.parse(metadata).target_directory, "release/node"), packageFolder: WORKING_TREE_PACKAGE };
}

/** Keeps an earlier complete extraction of the same commit, and with it the build cache. */
function extract(commit, folder) {
  const stamp = join(folder, ".commit");
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === commit) return;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const archive = join(folder, "source.tar");
  run("git", ["archive", "--output", archive, commit]);
  run("tar", ["-xf", archive, "-C", folder]);
  rmSync(archive);
  writeFileSync(stamp, commit);
}

function run(command, args, options) {
  console.log(`$ ${command} ${args.join(" ")}`);
  execFileSync(command, args, { cwd: REPOSITORY, stdio: ["ignore", "inherit", "inherit"], ...options });
}
