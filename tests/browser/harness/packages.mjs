// Installs a suite's pinned packages when they are missing, or their pins have changed.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

export function installNpmPackages(folder) {
  install(join(folder, "package-lock.json"), join(folder, "node_modules"), "npm", ["ci", "--include=dev", "--no-audit", "--no-fund"]);
}

/** `command` runs beside `pinFile`, and fills the folder `target`. */
export function install(pinFile, target, command, args) {
  const pins = readFileSync(pinFile, "utf8");
  const stamp = join(target, ".installed-pins");
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === pins) return;
  rmSync(target, { recursive: true, force: true });
  execFileSync(command, args, { cwd: dirname(pinFile), stdio: ["ignore", "inherit", "inherit"] });
  writeFileSync(stamp, pins);
}
