// Times a page's first listing in Chromium at 1 Mbit/s and 150 ms, from the start of the navigation, with an empty cache.
//
// Vite builds each page, which is served with gzip. Every client lists 20 files from another origin, with a token. Supabase's
// client gets a fixed reply from a stand-in.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { extname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { Benchmark } from "../bench/driver.mjs";
import { byFigure, median, pairedRatios } from "../bench/statistics.mjs";
import { formatFigure, formatRatio, formatSamples } from "../bench/table.mjs";
import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { BUCKET, SecuredNode } from "../harness/secured-node.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Compares the time to a page's first listing with that of Supabase's client.",
  rounds: 7,
  options: { peers: { type: "folder", required: true, positional: true, help: "Where @supabase/storage-js and vite are installed" } },
});
const FILES = 20;
const FOLDER = "users/ann/";
const LINK = { offline: false, latency: 150, downloadThroughput: 125_000, uploadThroughput: 125_000 };
const TYPES = { ".html": "text/html", ".js": "text/javascript", ".wasm": "application/wasm" };

const installed = join(bench.options.peers, "node_modules");
const { build } = await import(createRequire(installed).resolve("vite"));
const scope = new Scope();
const node = await SecuredNode.start(scope, bench.options.binary);
const token = node.issuer.token("ann");
const names = Array.from({ length: FILES }, (_, at) => `photo-${at}.jpg`);
for (const name of names) await node.put(FOLDER + name, name);

const time = new Date();
const rows = names.map((name) => ({ name, id: randomUUID(), updated_at: time, created_at: time, metadata: { eTag: randomUUID(), size: 1, mimetype: "image/jpeg" } }));
const standIn = await listen(() => ["application/json", JSON.stringify(rows)]);
const store = `import { preload, Store } from "holdfast"; const store = new Store(${JSON.stringify({ bucket: BUCKET, endpoints: node.url, token })});`;
const watch = `store.watch("${FOLDER}")[Symbol.asyncIterator]().next()`;
const PAGES = {
  supabase: `import { StorageClient } from "@supabase/storage-js";
    new StorageClient("${standIn}", { authorization: "Bearer ${token}" }).from("${BUCKET}").list("${FOLDER}").then(({ data }) => done(data));`,
  list: `${store} store.listPage("${FOLDER}").then(({ objects }) => done(objects));`,
  watch: `${store} ${watch}.then(({ value }) => done(value.objects));`,
  "watch and signer": `${store} Promise.all([${watch}, store.signer("${FOLDER}")]).then(([{ value }, signer]) => done(value.objects.map((each) => signer.url(each))));`,
  "watch, holdfast/bundled": `${store.replace("holdfast", "holdfast/bundled")} ${watch}.then(({ value }) => done(value.objects));`,
  "list after the core": `${store} preload().then(() => store.listPage("${FOLDER}")).then(({ objects }) => done(objects));`,
};

mkdirSync(join(scope.folder, "node_modules"));
symlinkSync(join(installed, "@supabase"), join(scope.folder, "node_modules/@supabase"));
symlinkSync(fileURLToPath(new URL("../../client-wasm/js", import.meta.url)), join(scope.folder, "node_modules/holdfast"));
const urls = {};
for (const [name, script] of Object.entries(PAGES)) urls[name] = await deploy(script);
urls["watch, part preloaded"] = await deploy(PAGES.watch, "browser-watch");
const browser = await launchChromium(scope);
const visits = await bench.alternate(Object.fromEntries(Object.entries(urls).map(([name, url]) => [name, () => visit(url)])));
for (const [name, samples] of Object.entries(visits)) {
  const { ms, bytes } = byFigure(samples);
  const ratios = pairedRatios(ms, byFigure(visits.supabase).ms);
  bench.printSamples(name, { ms }, { "÷ supabase": formatSamples(ratios, formatRatio), "Code, kB with gzip": formatFigure(median(bytes) / 1000) });
}
await scope.close();

async function deploy(script, preloaded) {
  const done = "result = new Promise((resolve) => { done = (all) => resolve({ files: all.length, ms: Math.round(performance.now()) }); })";
  writeFileSync(join(scope.folder, "index.html"), `<!doctype html><link rel="icon" href="data:,"><script>${done}</script><script type="module">${script}</script>`);
  const { output } = await build({ root: scope.folder, logLevel: "error", build: { write: false } });
  const files = new Map(output.map(({ fileName, code, source }) => [`/${fileName}`, code ?? source]));
  const part = preloaded && [...files.keys()].find((path) => path.includes(preloaded));
  if (part) files.set("/index.html", `${files.get("/index.html")}<link rel="modulepreload" href="${part}">`);
  return `${await listen((path) => [TYPES[extname(path)], files.get(path)])}/index.html`;
}

async function visit(url) {
  const page = await browser.newPage();
  const session = await page.context().newCDPSession(page);
  await session.send("Network.enable");
  await session.send("Network.emulateNetworkConditions", LINK);
  await page.goto(url);
  const { files, ms } = await page.evaluate(() => globalThis.result);
  const bytes = await page.evaluate(() => performance.getEntriesByType("resource").filter(({ name }) => name.startsWith(origin)).reduce((sum, each) => sum + each.encodedBodySize, 0));
  await page.close();
  assert.equal(files, FILES);
  return { ms, bytes };
}

/** `reply` gives the content type and the body for a path. */
async function listen(reply) {
  const server = createServer(({ method, url, headers }, response) => {
    const [type, body] = reply(url);
    response.setHeader("access-control-allow-origin", "*");
    if (method === "OPTIONS") response.writeHead(204, { "access-control-allow-headers": headers["access-control-request-headers"] }).end();
    else response.writeHead(200, { "content-type": type, "content-encoding": "gzip" }).end(gzipSync(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}
