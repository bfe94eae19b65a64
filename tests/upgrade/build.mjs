// Builds each release once. target/released/COMMIT keeps its binary as `node`, and its npm package as `dist`.
// To skip a build, put prebuilt ones there.

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const REPOSITORY = fileURLToPath(new URL("../../", import.meta.url));
const CACHE = resolve(REPOSITORY, process.env.CARGO_TARGET_DIR ?? "target", "released");
const PACKAGE = "client-wasm/js/dist";
/** Replaces each release's own, so that they share compiled dependencies. Assertions are off, as in a released binary. */
const PROFILE = `
[profile.dev]
debug = false
debug-assertions = false
overflow-checks = false
incremental = false
package.blake3.opt-level = 3
`;

export const WORKING_TREE_PACKAGE = join(REPOSITORY, PACKAGE);

/** `scratch` must be outside the repository, whose .cargo/config.toml would apply. Builds must not run concurrently. */
export function buildReleased(commit, scratch) {
  const built = { binary: join(CACHE, commit, "node"), packageFolder: join(CACHE, commit, "dist") };
  if (Object.values(built).every((path) => existsSync(path))) return built;

  const [source, target] = [join(scratch, "source"), join(CACHE, "target")];
  extract(commit, source);
  const env = { ...process.env, CARGO_TARGET_DIR: target, PROTOC: undefined, RUSTC_WORKSPACE_WRAPPER: undefined };
  run("cargo", ["xtask", "wasm"], { cwd: source, env });
  run("cargo", ["build", "--locked", "--package=node", "--bin=node"], { cwd: source, env });
  cpSync(join(source, PACKAGE), built.packageFolder, { recursive: true });
  // Last and atomic, so that an interrupted build does not look complete.
  renameSync(join(target, "debug/node"), built.binary);
  return built;
}

function extract(commit, folder) {
  mkdirSync(folder);
  run("git", ["archive", "--output", `${folder}.tar`, commit]);
  // -m dates the files now. With the commit's date, Cargo would reuse another release's crates of the same name and version.
  run("tar", ["-xmf", `${folder}.tar`, "-C", folder]);
  const manifest = join(folder, "Cargo.toml");
  const tables = readFileSync(manifest, "utf8").split(/^(?=\[)/m);
  writeFileSync(manifest, tables.filter((table) => !table.startsWith("[profile.dev")).join("") + PROFILE);
}

function run(command, args, options) {
  execFileSync(command, args, { cwd: REPOSITORY, stdio: ["ignore", process.stderr, process.stderr], ...options });
}
