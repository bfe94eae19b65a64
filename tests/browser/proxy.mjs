// Runs Chromium and the CLI against three nodes behind a real nginx or Caddy and a shaped link. Each scenario in proxy/
// starts its own nodes, proxy and link. Exits with 1 if any fails.

import { cpSync, existsSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

import { Scope } from "./harness/scope.mjs";
import { within } from "./harness/wait.mjs";
import * as addresses from "./proxy/addresses.mjs";
import * as authentication from "./proxy/authentication.mjs";
import * as bodyLimits from "./proxy/body-limits.mjs";
import * as headers from "./proxy/headers.mjs";
import * as manyCalls from "./proxy/many-calls.mjs";
import * as recipe from "./proxy/recipe.mjs";
import * as slowLink from "./proxy/slow-link.mjs";
import { playwright } from "./serve.mjs";

const USAGE = `usage: node proxy.mjs --node <binary> [options] [scenario...]
  --full                  also run the long scenarios, and all at full size
  --package <folder>      the npm package's dist folder (default: the working tree's)
  --chromium <binary>     default: chromium on the PATH
  --artifacts <folder>    save nginx's access logs and a screenshot of the console
  --timeout <seconds>     give up on a scenario after this long (default: 420)`;

/** Scenarios on a shaped link mostly wait, so several run at once, beside one of the others. */
const SHAPED_CONCURRENCY = 4;
const shaped = { ...slowLink.scenarios, ...slowLink.fullScenarios };
const groups = [bodyLimits, authentication, addresses, headers, recipe, manyCalls];
const scenarios = Object.assign({}, shaped, ...groups.map((group) => group.scenarios));

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    node: { type: "string" },
    full: { type: "boolean", default: false },
    package: { type: "string", default: fileURLToPath(new URL("../../client-wasm/js/dist", import.meta.url)) },
    chromium: { type: "string" },
    artifacts: { type: "string" },
    timeout: { type: "string", default: "420" },
  },
});
if (!options.node || positionals.some((name) => !Object.hasOwn(scenarios, name))) {
  console.error(`${USAGE}\nscenarios: ${Object.keys(scenarios).join(" ")}`);
  process.exit(1);
}
const defaults = Object.keys(scenarios).filter((name) => options.full || !(name in slowLink.fullScenarios));
const selected = positionals.length > 0 ? positionals : defaults;

const browser = await playwright.chromium.launch({
  executablePath: options.chromium ?? findChromium(),
  args: ["--no-sandbox", "--no-proxy-server"],
});
const failed = [];
const shapedQueue = selected.filter((name) => name in shaped);
await Promise.all([
  ...Array.from({ length: SHAPED_CONCURRENCY }, () => drain(shapedQueue)),
  drain(selected.filter((name) => !(name in shaped))),
]);
await browser.close();
console.log(`proxy: ${selected.length - failed.length} passed, ${failed.length} failed`);
process.exit(failed.length === 0 ? 0 : 1);

function findChromium() {
  const found = process.env.PATH.split(delimiter)
    .map((folder) => join(folder, "chromium"))
    .find(existsSync);
  if (!found) throw new Error("chromium is not on the PATH; install it or pass --chromium");
  return found;
}

async function drain(queue) {
  while (queue.length > 0) await run(queue.shift());
}

async function run(name) {
  const started = performance.now();
  const scope = new Scope();
  const notes = [];
  const test = {
    scope,
    browser,
    binary: resolve(options.node),
    packageFolder: resolve(options.package),
    full: options.full,
    artifacts: options.artifacts,
    note: (text) => notes.push(text),
  };
  try {
    await within(Number(options.timeout) * 1000, name, scenarios[name](test));
  } catch (error) {
    failed.push(name);
    notes.push(error.stack, scope.logs());
  }
  const accessLog = join(scope.folder, "access.log");
  if (options.artifacts && existsSync(accessLog)) cpSync(accessLog, join(options.artifacts, `${name}.log`));
  await scope.close();
  const seconds = Math.round((performance.now() - started) / 1000);
  const lines = [`${failed.includes(name) ? "FAIL" : "ok  "} ${name} (${seconds} s)`, ...notes];
  console.log(lines.join("\n").replaceAll("\n", "\n     "));
}
