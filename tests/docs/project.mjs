// A reader's project folder, with `holdfast` on the PATH and the npm package installed. Free ports replace the manual's.

import assert from "node:assert/strict";
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";

import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { untilServing, within } from "../harness/wait.mjs";
import { ROOT } from "./markdown.mjs";

const DOCUMENTED_PORTS = ["3000", "7070", "7071", "7170", "7171", "7270", "7271"];
/** For commands that rely on the default addresses. */
const PRELUDE = `export PATH="$PWD/bin:$PATH" no_proxy=127.0.0.1 HOLDFAST_ENDPOINT=http://127.0.0.1:7070
  export HOLDFAST_CLIENT_LISTEN=127.0.0.1:7070 HOLDFAST_PEER_LISTEN=127.0.0.1:7071`;

/** The folder and its processes last until `test` ends. */
export async function openProject(test, binary) {
  const scope = Scope.of(test);
  for (const [folder, target] of Object.entries({ bin: binary, node_modules: join(ROOT, "client-wasm/js") })) {
    mkdirSync(join(scope.folder, folder));
    symlinkSync(target, join(scope.folder, folder, "holdfast"));
  }
  const ports = new Map();
  for (const port of DOCUMENTED_PORTS) ports.set(port, await freePort());

  const localize = (text) =>
    text.replace(/(?<=(?:127\.0\.0\.1|localhost):)\d+/g, (port) => ports.get(port) ?? assert.fail(`unknown port ${port}`));
  const bash = (script) => scope.spawn(script, "bash", ["-euo", "pipefail", "-c", localize(`${PRELUDE}\n${script}`)]);
  const background = (command) => bash(`exec ${command.trim().replace(/&$/, "")}`);

  async function output(program) {
    assert.equal(await within(120_000, program.name, program.exited), 0, scope.logs());
    return program.stdout;
  }

  return {
    folder: scope.folder,
    localize,
    background,
    startNode: () => untilServing(background("holdfast serve"), localize("http://127.0.0.1:7070/readyz")),
    shell: (script) => output(bash(script)),
    javascript: (code) => output(scope.spawn(code, process.execPath, ["--input-type=module", "-e", localize(code)])),
  };
}
