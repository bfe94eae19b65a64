// Installs the pinned S3 clients, and keeps them away from the developer's own accounts.

import { devNull } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { install, installNpmPackages } from "../../browser/harness/packages.mjs";

export const FOLDER = fileURLToPath(new URL("..", import.meta.url));
export const PYTHON_PACKAGES = join(FOLDER, "../../target/s3-python");

export function installClients() {
  installNpmPackages(FOLDER);
  const pip = ["-m", "pip", "install", "--quiet", "--no-deps", "--requirement=requirements.txt", `--target=${PYTHON_PACKAGES}`];
  install(join(FOLDER, "requirements.txt"), PYTHON_PACKAGES, "python3", pip);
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
