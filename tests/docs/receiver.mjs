// Installs and starts a guide's webhook receiver in a reader's project.

import assert from "node:assert/strict";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { until } from "../harness/wait.mjs";
import { ROOT } from "./markdown.mjs";

const ADDRESS = "http://127.0.0.1:3000/";

/** Writes `files`, by name, with the project's ports. */
export function installReceiver({ folder, localize }, files) {
  symlinkSync(join(ROOT, "tests/docs/node_modules/standardwebhooks"), join(folder, "node_modules/standardwebhooks"));
  for (const [name, code] of Object.entries(files)) {
    writeFileSync(join(folder, name), localize(code).replace("listen(3000", `listen(${new URL(localize(ADDRESS)).port}`));
  }
}

/** Resolves to the program, once it listens or has been killed. */
export async function startReceiver({ background, localize }, command) {
  const program = background(`env ${command}`);
  await until("the receiver listens", () => {
    assert.notEqual(typeof program.status, "number", program.stderr);
    return program.status ?? fetch(localize(ADDRESS)).catch(() => undefined);
  });
  return program;
}
