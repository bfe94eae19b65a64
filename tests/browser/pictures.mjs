// Shows a user's private photos in Chromium, from a secured node over HTTP/2 and a shaped link, and checks that only
// readers who have stopped are cut off. Every scenario starts its own node. Exits with 1 if any fails.

import { readFile } from "node:fs/promises";
import { basename, extname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

import { Results } from "./harness/scenarios.mjs";
import { Scope } from "./harness/scope.mjs";
import { showGallery } from "./pictures/gallery.mjs";
import { stopReading } from "./pictures/stopped-readers.mjs";
import { serve } from "./serve.mjs";
import { launchChromium } from "./watch/browsers.mjs";

const USAGE = `usage: node pictures.mjs --node <binary> [options] [scenario...]
  --full                 all scenarios, at full size
  --compare              also time nginx serving the same files through the same link
  --screenshot <file>    save the page of the last gallery that runs, in the order below
  --package <folder>     the npm package's dist folder (default: the working tree's)`;
const SCENARIO_TIMEOUT_MS = 600_000;
const MB = 1_000_000;

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    node: { type: "string" },
    full: { type: "boolean", default: false },
    compare: { type: "boolean", default: false },
    screenshot: { type: "string" },
    package: { type: "string", default: fileURLToPath(new URL("../../client-wasm/js/dist", import.meta.url)) },
  },
});

const photos = { count: options.full ? 12 : 10, bytes: MB, bitsPerSecond: 1_000_000 };
const galleries = {
  "many-urls": { count: 600, bytes: 50_000 },
  "many-photos": { count: 200, bytes: MB },
  thumbnails: { count: 120, bytes: 50_000, bitsPerSecond: 750_000 },
  photos,
  "flooded-photos": { ...photos, isFlooded: true },
};
const names = [...Object.keys(galleries), "stopped-readers"];
if (!options.node || positionals.some((name) => !names.includes(name))) {
  console.error(`${USAGE}\nscenarios: ${names.join(" ")}`);
  process.exit(1);
}
const selected = positionals.length > 0 ? positionals : names.filter((name) => options.full || name !== "flooded-photos");
const pictured = Object.keys(galleries).findLast((name) => selected.includes(name));

const [scope, results, packageFolder] = [new Scope(), new Results(), resolve(options.package)];
const [browser, app] = await Promise.all([launchChromium(scope), serve(servePackage)]);

// Scenarios that mostly wait run at once, beside one busy one. For a comparison, the busy ones run alone.
const waiting = ["photos", "thumbnails", "stopped-readers"].map((name) => runInTurn([name]));
if (options.compare) await Promise.all(waiting);
await runInTurn(["many-urls", "many-photos"]);
await Promise.all(waiting);
await runInTurn(["flooded-photos"]);

await scope.close();
results.exit("pictures");

async function runInTurn(group) {
  for (const name of group.filter((each) => selected.includes(each))) {
    const screenshot = name === pictured ? options.screenshot : undefined;
    const shared = { binary: resolve(options.node), browser, appUrl: app.url, packageFolder, compare: options.compare, screenshot };
    await results.run(name, SCENARIO_TIMEOUT_MS, (test) =>
      name in galleries ? showGallery({ ...test, ...shared }, galleries[name]) : stopReading({ ...test, ...shared }),
    );
  }
}

async function servePackage(path, _request, response) {
  if (!path.startsWith("/package/")) return false;
  const bytes = await readFile(join(packageFolder, basename(path)));
  response.setHeader("content-type", extname(path) === ".wasm" ? "application/wasm" : "text/javascript").end(bytes);
  return true;
}
