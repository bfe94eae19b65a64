// The `prepare` script of the root package.json: builds this package when npm installs it from a git URL.

import { spawnSync } from "node:child_process";

/** Options of the user's `npm install` that would misdirect the nested `npm ci`. Registry and proxy settings stay. */
const INSTALL_OPTIONS =
  /^npm_config_(global|location|(local_|global_)?prefix|dry_run|package_lock.*|workspaces?|install_.*|os|cpu|libc|allow_scripts)$/i;

const inherited = Object.entries(process.env).filter(([name]) => !INSTALL_OPTIONS.test(name));
// The build tools are dev dependencies, with optional ones for their binaries. `include` overrides `omit` and NODE_ENV.
const env = { ...Object.fromEntries(inherited), npm_config_include: "dev\n\noptional" };

const cwd = new URL("../..", import.meta.url);
const { error, status } = spawnSync("cargo", ["xtask", "wasm"], { cwd, env, stdio: "inherit" });
if (error) {
  console.error(`error: cannot run cargo (${error.message}).`);
  console.error("Installing holdfast from git needs Rust and a C compiler. A release tarball needs neither.");
}
process.exitCode = status ?? 1;
