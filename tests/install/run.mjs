// Installs Holdfast by each route in an empty folder, and does a put and a get. `cargo xtask dist --check` runs it.

import { join, resolve } from "node:path";
import { test } from "node:test";
import { parseArgs } from "node:util";

import { archive, cargo, deb, image, rustClient } from "./native-routes.mjs";
import { next, node, npm, npmGit, vite, webpack } from "./npm-routes.mjs";
import { Project, REPOSITORY } from "./project.mjs";

/** @typedef {(project: Project, options: { packages: string, debug: boolean }) => Promise<void>} Route */

const ROUTES = new Map(
  Object.entries({ archive, deb, image, npm, node, vite, webpack, next, cargo, "rust-client": rustClient, "npm-git": npmGit }),
);

const USAGE = `usage: node tests/install/run.mjs [--packages DIR] [--debug] [ROUTE...]

  --packages DIR  The output of \`cargo xtask dist\` [default: target/packages]
  --debug         Pass --debug to \`cargo install\`
  ROUTE           ${[...ROUTES.keys()].join(", ")} [default: all]

The routes cargo, rust-client and npm-git build the last commit, in CARGO_TARGET_DIR if it is set.
The route image needs Podman, Chromium and root.
The route cargo needs protoc, etcd and etcdctl. Browser routes need Chromium, on PATH or named by CHROMIUM.`;

const { values, positionals } = parseArgs({
  options: { packages: { type: "string" }, debug: { type: "boolean" }, help: { type: "boolean", short: "h" } },
  allowPositionals: true,
});
if (values.help || positionals.some((name) => !ROUTES.has(name))) {
  console.log(USAGE);
  process.exit(values.help ? 0 : 2);
}
const target = process.env.CARGO_TARGET_DIR ?? join(REPOSITORY, "target");
const options = { packages: resolve(values.packages ?? join(target, "packages")), debug: values.debug ?? false };

for (const [name, route] of ROUTES) {
  const isSelected = positionals.length > 0 ? positionals.includes(name) : !["deb", "image"].includes(name) || process.platform === "linux";
  if (!isSelected) continue;
  test(name, (t) => {
    const project = new Project();
    t.after(project.remove);
    return route(project, options);
  });
}
