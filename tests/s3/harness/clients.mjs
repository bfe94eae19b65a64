// Installs the pinned S3 clients, and keeps them away from the developer's own accounts.

import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { devNull } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const FOLDER = fileURLToPath(new URL("..", import.meta.url));
export const PYTHON_PACKAGES = join(FOLDER, "../../target/s3-python");

export function installClients() {
  install("package-lock.json", join(FOLDER, "node_modules"), "npm", ["ci", "--include=dev", "--no-audit", "--no-fund"]);
  const pip = ["-m", "pip", "install", "--quiet", "--no-deps", "--requirement=requirements.txt", `--target=${PYTHON_PACKAGES}`];
  install("requirements.txt", PYTHON_PACKAGES, "python3", pip);
}

/** Call this before importing scope.mjs, which copies the environment for child processes. */
export function isolateClients() {
  for (const name of Object.keys(process.env)) {
    if (/^(AWS|RCLONE)_/.test(name)) delete process.env[name];
  }
  Object.assign(process.env, {
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_CONFIG_FILE: devNull,
    AWS_SHARED_CREDENTIALS_FILE: devNull,
    PYTHONPATH: PYTHON_PACKAGES,
    no_proxy: "127.0.0.1",
  });
}

function install(pinFile, target, command, args) {
  const pins = readFileSync(join(FOLDER, pinFile), "utf8");
  const stamp = join(target, ".installed-pins");
  if (existsSync(stamp) && readFileSync(stamp, "utf8") === pins) return;
  rmSync(target, { recursive: true, force: true });
  execFileSync(command, args, { cwd: FOLDER, stdio: ["ignore", "inherit", "inherit"] });
  writeFileSync(stamp, pins);
}
