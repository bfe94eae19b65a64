// The package in a real Chromium and a real Firefox, against real nodes. Prints one JSON object; exit
// code 1 if a check failed.
//
//   node e2e/run.mjs --base http://127.0.0.1:7070[,http://…]
//
// The package is loaded from dist/ by a plain <script type=module>, from an origin of its own, so that CORS is in play.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { parseArgs } from "node:util";

import { chromium } from "playwright-core";
import puppeteer from "puppeteer-core";

import { checks } from "./checks.mjs";
import { checkClosedTab } from "./closed-tab.mjs";

const { values } = parseArgs({
  options: {
    base: { type: "string" },
    chromium: { type: "string", default: "/usr/bin/chromium" },
    firefox: { type: "string", default: "/usr/bin/firefox-esr" },
  },
});
if (values.base === undefined) {
  console.error("usage: node e2e/run.mjs --base URL[,URL] [--chromium path] [--firefox path]");
  process.exit(2);
}

const TYPES = { js: "text/javascript", wasm: "application/wasm", html: "text/html" };
const PAGE = `<!doctype html><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; connect-src *; img-src *; media-src *">
<input type="file"><script type="module" src="/expose.js"></script>`;
/** `loadAnew`: the package once more, with nothing that it has kept. `same`: asserts that two values have equal JSON. */
const EXPOSE = `import * as holdfast from "/dist/index.js";
function same(actual, expected, what) {
  const [a, b] = [JSON.stringify(actual), JSON.stringify(expected)];
  if (a !== b) throw new Error(what + ": " + a + " is not " + b);
}
Object.assign(globalThis, { holdfast, same, loadAnew: (name) => import("/dist/index.js?" + name) });`;

/** Serves the package and a blank page. */
function servePackage() {
  const server = createServer((request, response) => {
    const path = new URL(request.url, "http://page").pathname;
    const send = (type, body) => response.writeHead(200, { "content-type": TYPES[type] }).end(body);
    if (path === "/") {
      send("html", PAGE);
    } else if (path === "/expose.js") {
      send("js", EXPOSE);
    } else if (/^\/dist\/[a-z_-]+\.(js|wasm)$/i.test(path)) {
      send(path.split(".").at(-1), readFileSync(new URL(`..${path}`, import.meta.url)));
    } else {
      response.writeHead(404).end();
    }
  });
  return new Promise((resolve) => server.listen(0, "127.0.0.1", () => resolve(server)));
}

const server = await servePackage();
const report = { checks: [] };
const browser = await chromium.launch({
  executablePath: values.chromium,
  args: [
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync",
  ],
});
try {
  // Its tabs share their storage.
  await checkPackage("Chromium", await browser.newContext());
} finally {
  await browser.close();
}
// Playwright drives only a Firefox of its own.
const firefox = await puppeteer.launch({ browser: "firefox", executablePath: values.firefox, headless: true });
try {
  await checkPackage("Firefox", firefox);
} finally {
  await firefox.close();
  server.close();
}
report.failed = report.checks.filter((check) => !check.ok).length;
console.log(JSON.stringify(report, null, 2));
process.exitCode = report.failed === 0 ? 0 : 1;

async function checkPackage(name, browser) {
  const openTab = async () => {
    const tab = await browser.newPage();
    await tab.goto(`http://127.0.0.1:${server.address().port}/`);
    await tab.waitForFunction(() => globalThis.holdfast !== undefined);
    return tab;
  };
  const facts = () => ({ endpoints: values.base.split(","), run: `${name} ${Date.now()}` });
  const tab = await openTab();
  for (const [what, check] of Object.entries(checks)) {
    report.checks.push(await attempt(`${name}: ${what}`, () => tab.evaluate(check, facts())));
  }
  report.checks.push(await attempt(`${name}: a file goes on after its tab was closed`, () => checkClosedTab(openTab, facts())));
}

async function attempt(name, action) {
  const begun = performance.now();
  const ms = () => Math.round(performance.now() - begun);
  try {
    const facts = await action();
    return { name, ok: true, ms: ms(), ...facts };
  } catch (error) {
    return { name, ok: false, ms: ms(), error: String(error?.message ?? error) };
  }
}
