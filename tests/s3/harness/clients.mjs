// Locates the pinned S3 clients, and keeps them away from the developer's own accounts.

import { devNull } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const FOLDER = fileURLToPath(new URL("..", import.meta.url));
export const PYTHON_PACKAGES = join(FOLDER, ".python");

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
