// Serves pages and opens them in Chromium.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFile } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { delimiter, extname, join } from "node:path";

import { freeUrl, REPOSITORY, TIMEOUT_MS } from "./project.mjs";

/** @type {Record<string, string>} */
const CONTENT_TYPES = { ".html": "text/html", ".js": "text/javascript", ".wasm": "application/wasm" };

/**
 * Checks that the application in app/ completes its round trip and that the hash worker starts.
 * @param {string} label @param {string} url @param {string} endpoint
 */
export function checkApp(label, url, endpoint) {
  return withPage(async (page) => {
    await page.addInitScript(observeWorkers);
    await page.goto(`${url}/#${endpoint}`);
    const result = await page.locator("output:not(:empty)").textContent();
    assert.equal(result, "ok", `${label}: ${result}`);
    assert.equal(await page.locator("body[data-worker]").getAttribute("data-worker"), "message", `${label}: no worker`);
    console.log(`  ${label}: put, get and hash worker`);
  });
}

/** Runs in the page. The client falls back to the main thread silently, so a put alone proves nothing of the worker. */
function observeWorkers() {
  window.Worker = class extends Worker {
    /** @param {string | URL} url @param {WorkerOptions} [options] */
    constructor(url, options) {
      super(url, options);
      for (const event of ["message", "error"]) {
        this.addEventListener(event, () => document.body.setAttribute("data-worker", event));
      }
    }
  };
}

/** @param {(page: import("playwright-core").Page) => Promise<void>} use */
export async function withPage(use) {
  /** @type {typeof import("playwright-core")} */
  const { chromium } = createRequire(join(REPOSITORY, "client-wasm/js/package.json"))("playwright-core");
  const browser = await chromium.launch({ executablePath: findChromium(), args: ["--disable-gpu", "--disable-quic"] });
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on("pageerror", (error) => console.log(`  page error: ${error}`));
    await use(page);
  } finally {
    await browser.close();
  }
}

function findChromium() {
  const folders = (process.env.PATH ?? "").split(delimiter);
  const names = ["chromium", "chromium-browser", "google-chrome"];
  const path = process.env.CHROMIUM ?? folders.flatMap((folder) => names.map((name) => join(folder, name))).find(existsSync);
  assert(path, "Chromium is not on PATH; install it or set CHROMIUM");
  return path;
}

/**
 * Serves static files until this process exits, and returns the origin.
 * @param {string} folder
 */
export async function serveFolder(folder) {
  const { hostname, port, origin } = await freeUrl();
  const server = createServer((request, response) => {
    const path = join(folder, new URL(request.url ?? "/", origin).pathname.replace(/\/$/, "/index.html"));
    readFile(path, (error, bytes) => {
      response.writeHead(error ? 404 : 200, { "content-type": CONTENT_TYPES[extname(path)] ?? "text/plain" }).end(bytes);
    });
  });
  await once(server.listen(Number(port), hostname).unref(), "listening");
  return origin;
}
