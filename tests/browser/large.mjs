// A large file from a page to the nodes and back to the browser's disk, while its tab crashes again and again.
//
// usage: node large.mjs job.json
//
// The job: { browser: "chromium" | "firefox", executable, profile, endpoints, bucket, key, path, rounds, crashes }. The file at `path` is
// chosen as a person would, and stored once in each round. At half of an upload, and each time at half of what is left, the tab is
// killed, and the same file is chosen again in a new one. Prints one JSON object: each round's hash, and the worst that was seen of
// what `most` names.

import { readFile, stat } from "node:fs/promises";

import { playwright, serve } from "./serve.mjs";

const MIB = 1 << 20;
/** Milliseconds in which something must happen. */
const PATIENCE = 60_000;
const { executable, profile, path, rounds, crashes, ...job } = JSON.parse(await readFile(process.argv[2], "utf8"));
const { size } = await stat(path);
const site = await serve();
const isChromium = job.browser === "chromium";
// Without a profile of its own a browser keeps files in memory.
const context = await playwright[job.browser].launchPersistentContext(profile, {
  executablePath: executable,
  args: isChromium ? ["--no-sandbox"] : [],
});
let sent = 0;
await context.exposeFunction("onChunk", (bytes) => (sent += bytes));
await context.addInitScript(watch);
const most = { sentAgainMiB: 0, wasmMiB: 0, heapMiB: 0, taskMs: 0, progressGapMs: 0 };
const note = (name, value) => (most[name] = Math.max(most[name], value));
await context.exposeFunction("note", note);
try {
  const hashes = [];
  for (let round = 0; round < rounds; round += 1) {
    // Under the same key the file would be there already.
    const own = { ...job, key: `${job.key}-${round}` };
    sent = 0;
    for (let crash = 0; crash < crashes; crash += 1) {
      await inTab((page) => putAndCrash(page, own));
    }
    hashes.push((await inTab((page) => page.evaluate(put, own))).hash);
    if (crashes === 0 && sent < size) throw new Error(`only ${sent} bytes were seen to leave`);
    note("sentAgainMiB", (sent - size) / MIB);
    if (round === rounds - 1) {
      await inTab((page) => page.evaluate(save, own));
    }
    await inTab((page) => page.evaluate(remove, own));
  }
  // Before the comparison, whose memory and tasks are not the package's.
  const report = JSON.stringify({ hashes, ...most });
  await inTab((page) => page.evaluate(compare));
  console.log(report);
} finally {
  await context.close();
  site.close();
}

async function putAndCrash(page, own) {
  page.evaluate(put, own).catch(() => undefined);
  const until = sent + Math.max(size - sent, 4 * MIB) / 2;
  for (let [last, since] = [sent, Date.now()]; sent < until; [last, since] = sent > last ? [sent, Date.now()] : [last, since]) {
    if (Date.now() - since > PATIENCE) throw new Error(`nothing was sent for a minute, after ${sent} bytes`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  const gone = page.waitForEvent("crash", { timeout: PATIENCE });
  page.goto("chrome://crash").catch(() => undefined);
  await gone;
}

/** Does something in a new tab in which the file was chosen, and watches its memory meanwhile. */
async function inTab(work) {
  const page = await context.newPage();
  page.on("console", (message) => console.error(`page: ${message.text()}`));
  await page.goto(site.url);
  await page.setInputFiles("input", path);
  const heap = await watchHeap(page);
  await page.evaluate(watchTasks);
  try {
    return await work(page);
  } finally {
    heap.stop();
    await page.close();
  }
}

/** Only Chromium says how large a page's heap is. */
async function watchHeap(page) {
  if (!isChromium) return { stop: () => undefined };
  const session = await context.newCDPSession(page);
  const look = async () => {
    const { usedSize, backingStorageSize = 0 } = await session.send("Runtime.getHeapUsage");
    return usedSize + backingStorageSize;
  };
  await session.send("HeapProfiler.collectGarbage");
  const before = await look();
  const timer = setInterval(() => {
    look().then((now) => note("heapMiB", (now - before) / MIB), () => undefined);
  }, 100);
  return { stop: () => clearInterval(timer) };
}

/** In the page, before anything else: tells of each chunk that is sent, and of the wasm core's memory. */
function watch() {
  const memories = [];
  // It never shrinks: a look at the end is enough.
  globalThis.noteWasm = () => globalThis.note("wasmMiB", memories.reduce((sum, memory) => sum + memory.buffer.byteLength, 0) / 2 ** 20);
  WebAssembly.Instance = class extends WebAssembly.Instance {
    constructor(...given) {
      super(...given);
      memories.push(this.exports.memory);
    }
  };
  const tell = (url, body) => {
    if (String(url).includes(".Chunks/Write")) globalThis.onChunk(body.size ?? body.byteLength);
  };
  const { open: openXhr, send } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, url, ...rest) {
    this.url = url;
    return openXhr.call(this, method, url, ...rest);
  };
  XMLHttpRequest.prototype.send = function (body) {
    tell(this.url, body);
    return send.call(this, body);
  };
  const plain = globalThis.fetch;
  globalThis.fetch = (url, init) => {
    if (init?.body) tell(url, init.body);
    return plain(url, init);
  };
}

/** Browsers tell only of tasks of more than 50 ms. */
function watchTasks() {
  const tell = (tasks) => tasks.getEntries().forEach(({ duration }) => globalThis.note("taskMs", duration));
  new PerformanceObserver(tell).observe({ type: "longtask" });
}

async function put({ endpoints, bucket, key }) {
  const { Store } = await import("/dist/index.js");
  let [last, longest] = [performance.now(), 0];
  const onProgress = () => {
    longest = Math.max(longest, performance.now() - last);
    last = performance.now();
  };
  const info = await new Store({ endpoints, bucket }).put(key, document.querySelector("input").files[0], { onProgress });
  await globalThis.note("progressGapMs", Math.max(longest, performance.now() - last));
  await globalThis.noteWasm();
  return info;
}

async function remove({ endpoints, bucket, key }) {
  const { Store } = await import("/dist/index.js");
  await new Store({ endpoints, bucket }).delete(key);
}

async function save({ endpoints, bucket, key }) {
  const { Store } = await import("/dist/index.js");
  const folder = await navigator.storage.getDirectory();
  const handle = await folder.getFileHandle("back", { create: true });
  await new Store({ endpoints, bucket }).saveTo(key, handle);
  await globalThis.noteWasm();
}

/** What is on the browser's disk with the file that was chosen. */
async function compare() {
  const folder = await navigator.storage.getDirectory();
  const handle = await folder.getFileHandle("back");
  const [back, file] = [await handle.getFile(), document.querySelector("input").files[0]];
  if (back.size !== file.size) throw new Error(`${back.size} bytes came back`);
  for (let at = 0; at < file.size; at += 1 << 20) {
    const [a, b] = await Promise.all([back, file].map(async (blob) => new Uint32Array(await blob.slice(at, at + (1 << 20)).arrayBuffer(), 0, Math.min(1 << 20, file.size - at) >> 2)));
    if (a.some((word, index) => word !== b[index])) throw new Error(`other bytes after ${at}`);
  }
  await folder.removeEntry("back");
}
