// Makes a release's npm tarballs and Debian package from the binary under test, which takes seconds instead of a release build.
// They lack the manual and the notices. `cargo xtask dist --check` tries the real ones.

import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { VERSION } from "../../client-wasm/server/src/binary.mjs";
import { stageBinary, stageLauncher } from "../../client-wasm/server/stage.mjs";
import { ROOT } from "../docs/markdown.mjs";
import { binary } from "../harness/settings.mjs";

export const UNITS = readdirSync(join(ROOT, "docs/deploy")).filter((name) => /\.(service|timer)$/.test(name));

const run = (program, ...args) => execFileSync(program, args, { encoding: "utf8" }).trim();

/** Writes the three tarballs into the new folder `packages`. */
export function packTarballs(scope, packages) {
  const staging = mkdtempSync(join(scope.folder, "npm-"));
  const folders = [
    join(ROOT, "client-wasm/js"),
    stageLauncher(join(staging, "launcher")),
    stageBinary(join(staging, "binary"), strippedBinary(staging)),
  ];
  mkdirSync(packages, { recursive: true });
  run("npm", "pack", "--loglevel=warn", `--cache=${join(staging, "cache")}`, `--pack-destination=${packages}`, ...folders);
}

/** Writes the .deb into the folder `packages`. */
export function packDeb(scope, packages) {
  const staging = mkdtempSync(join(scope.folder, "deb-"));
  const root = join(staging, "root");
  cpSync(strippedBinary(staging), join(root, "usr/bin/holdfast"));
  for (const unit of UNITS) cpSync(join(ROOT, "docs/deploy", unit), join(root, "lib/systemd/system", unit));
  cpSync(join(ROOT, "xtask/debian"), join(root, "DEBIAN"), { recursive: true });
  for (const script of ["postinst", "prerm"]) chmodSync(join(root, "DEBIAN", script), 0o755);
  const control = readFileSync(join(root, "DEBIAN/control"), "utf8")
    .replace("{version}", VERSION)
    .replace("{architecture}", run("dpkg", "--print-architecture"))
    .replace("{glibc}", run("getconf", "GNU_LIBC_VERSION").replace("glibc ", ""));
  writeFileSync(join(root, "DEBIAN/control"), control);
  run("chmod", "-R", "u=rwX,go=rX", root);
  run("dpkg-deb", "--root-owner-group", "-Znone", "--build", root, packages);
}

/** Compressing debug information would take most of a test's time. */
function strippedBinary(folder) {
  const stripped = join(folder, "stripped");
  run("strip", "-o", stripped, binary);
  return stripped;
}
