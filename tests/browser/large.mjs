// A large file from a page to the nodes and back to the browser's disk, while its tab crashes again and again.
//
// usage: node large.mjs job.json
//
// The job: { executable (Chromium's), profile, endpoints, bucket, key, path, rounds, crashes }. The file at `path` is
// chosen as a person would, and stored once in each round. At half of an upload, and each time at half of what is left, the tab is
// killed, and the same file is chosen again in a new one. Prints one JSON object: each round's hash, and the worst that was seen of
// what `most` names.

import { readFileSync } from "node:fs";
import { readFile, stat } from "node:fs/promises";

import { playwright, serve } from "./serve.mjs";

const MIB = 1 << 20;
/** Milliseconds in which something must happen. */
const PATIENCE = 60_000;
const { executable, profile, path, rounds, crashes, ...job } = JSON.parse(await readFile(process.argv[2], "utf8"));
const { size } = await stat(path);
const site = await serve(undefined, `(${watchWasm})()`);
// Without a profile of its own a browser keeps files in memory.
const context = await playwright.chromium.launchPersistentContext(profile, {
  executablePath: executable,
  args: ["--no-sandbox"],
});
const browser = await context.browser().newBrowserCDPSession();
let sent = 0;
await context.exposeFunction("onChunk", (bytes) => (sent += bytes));
await context.addInitScript(watchWasm);
await context.addInitScript(watchChunks);
const most = {
  killedAtPercent: 0, sentAgainMiB: 0, wasmMiB: 0, heapMiB: 0, workerHeapMiB: 0, residentUpMiB: 0, residentDownMiB: 0, taskMs: 0,
  taskCpuMs: 0, progressGapMs: 0,
};
const note = (name, value) => (most[name] = Math.max(most[name], value));
await context.exposeFunction("note", note);
// It never shrinks: a look at the end is enough.
await context.exposeBinding("noteWasm", async ({ page }) => {
  const threads = await Promise.all([page, ...page.workers()].map((thread) => thread.evaluate(() => globalThis.wasmBytes())));
  note("wasmMiB", threads.reduce((sum, bytes) => sum + bytes) / MIB);
});
try {
  const hashes = [];
  for (let round = 0; round < rounds; round += 1) {
    // Under the same key the file would be there already.
    const own = { ...job, key: `${job.key}-${round}` };
    sent = 0;
    const before = await takenByNodes();
    for (let crash = 0; crash < crashes; crash += 1) {
      await inTab((page) => putAndCrash(page, own));
      // A tab that is killed too late has nothing to go on with.
      note("killedAtPercent", crash === 0 ? (100 * ((await takenByNodes()) - before)) / size : 0);
    }
    hashes.push((await inTab((page) => page.evaluate(put, own))).hash);
    if (crashes === 0 && sent < size) throw new Error(`only ${sent} bytes were seen to leave`);
    // A tab that crashes does not tell of its last chunks, and nodes do not count those that broke off.
    note("sentAgainMiB", (Math.max(sent, (await takenByNodes()) - before) - size) / MIB);
    if (round === rounds - 1) {
      await inTab((page) => page.evaluate(save, own), "residentDownMiB");
    }
    await inTab((page) => page.evaluate(remove, own));
  }
  // Before the comparison, whose memory and tasks are not the package's.
  const report = JSON.stringify({ hashes, ...most });
  await inTab((page) => page.evaluate(compare));
  await inTab(putWhileCollecting);
  console.log(report);
} finally {
  await context.close();
  site.close();
}

async function takenByNodes() {
  const of = async (url) => Number(/^holdfast_object_bytes_in_total (\d+)/m.exec(await (await fetch(`${url}/metrics`)).text())[1]);
  return (await Promise.all(job.endpoints.map(of))).reduce((sum, bytes) => sum + bytes);
}

async function putAndCrash(page, own) {
  const until = sent + Math.max(size - sent, 4 * MIB) / 2;
  // On a busy machine the crash can come after the whole file has left.
  await page.evaluate((bytes) => Object.assign(globalThis.chunks, { bytesLeft: bytes }), until - sent);
  page.evaluate(put, own).catch(() => undefined);
  for (let [last, since] = [sent, Date.now()]; sent < until; [last, since] = sent > last ? [sent, Date.now()] : [last, since]) {
    if (Date.now() - since > PATIENCE) throw new Error(`nothing was sent for a minute, after ${sent} bytes`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
  const gone = page.waitForEvent("crash", { timeout: PATIENCE });
  page.goto("chrome://crash").catch(() => undefined);
  await gone;
}

/** The collector must not take a stream that is waited for. */
async function putWhileCollecting(page) {
  const session = await context.newCDPSession(page);
  let isDone = false;
  const putting = page.evaluate(async ({ endpoints, bucket }) => {
    const { Store } = await import("/dist/index.js");
    const part = () => document.querySelector("input").files[0].slice(0, 16 << 20);
    await new Store({ endpoints, bucket }).put("collected", part());
    await new Store({ endpoints, bucket }).put("collected", part().stream());
  }, job).finally(() => (isDone = true));
  putting.catch(() => undefined);
  for (const until = Date.now() + PATIENCE; !isDone; await session.send("HeapProfiler.collectGarbage")) {
    if (Date.now() > until) throw new Error("a put hangs while garbage is collected");
  }
  await putting;
}

/** Does something in a new tab in which the file was chosen, and watches its memory meanwhile. */
async function inTab(work, residentAs = "residentUpMiB") {
  const page = await context.newPage();
  page.on("console", (message) => console.error(`page: ${message.text()}`));
  await page.goto(site.url);
  // A person takes longer to pick a file. Meanwhile the browser starts a spare process, which takes the processors from the page.
  await page.waitForTimeout(1_000);
  await page.setInputFiles("input", path);
  const heap = await watchHeap(page);
  const resident = await watchResident(residentAs);
  const threads = await watchMainThreads();
  await page.exposeFunction("onLongTask", threads.onLongTask);
  await page.evaluate(watchTasks);
  try {
    return await work(page);
  } finally {
    heap.stop();
    resident.stop();
    threads.stop();
    await page.close();
  }
}

/** The heaps of a page and of its worker, together. */
async function watchHeap(page) {
  const session = await context.newCDPSession(page);
  const bytesOf = ({ usedSize = 0, backingStorageSize = 0 } = {}) => usedSize + backingStorageSize;
  let [worker, inWorker] = [undefined, 0];
  session.on("Target.attachedToTarget", ({ sessionId }) => (worker = sessionId));
  session.on("Target.detachedFromTarget", () => ([worker, inWorker] = [undefined, 0]));
  session.on("Target.receivedMessageFromTarget", ({ message }) => note("workerHeapMiB", (inWorker = bytesOf(JSON.parse(message).result)) / MIB));
  await session.send("Target.setAutoAttach", { autoAttach: true, waitForDebuggerOnStart: false, flatten: false });
  const look = async () => {
    const method = "Runtime.getHeapUsage";
    if (worker !== undefined) await session.send("Target.sendMessageToTarget", { sessionId: worker, message: JSON.stringify({ id: 1, method }) });
    return bytesOf(await session.send(method)) + inWorker;
  };
  await session.send("HeapProfiler.collectGarbage");
  const before = await look();
  const timer = setInterval(() => {
    look().then((now) => note("heapMiB", (now - before) / MIB), () => undefined);
  }, 100);
  return { stop: () => clearInterval(timer) };
}

/** What the system has given to the processes of pages: their heaps do not tell of all that they hold. */
async function watchResident(name) {
  const { processInfo } = await browser.send("SystemInfo.getProcessInfo");
  const bytesOf = async ({ id }) => 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(await readFile(`/proc/${id}/status`, "utf8").catch(() => ""))?.[1] ?? 0);
  const look = () => Promise.all(processInfo.filter(({ type }) => type === "renderer").map(bytesOf));
  const before = await look();
  const timer = setInterval(async () => (await look()).forEach((now, at) => note(name, (now - before[at]) / MIB)), 100);
  return { stop: () => clearInterval(timer) };
}

/**
 * A task is long by the clock also where its thread waits for a processor that the nodes have. This tells how much of it was
 * work, at most: what the pages' main threads have used from the last look before it to the first after it.
 */
async function watchMainThreads() {
  const { processInfo } = await browser.send("SystemInfo.getProcessInfo");
  const usedMs = new Map(processInfo.filter(({ type }) => type === "renderer").map(({ id }) => [id, 0]));
  const looks = [];
  const look = () => {
    const from = Date.now();
    for (const id of usedMs.keys()) {
      try {
        usedMs.set(id, parseInt(readFileSync(`/proc/${id}/task/${id}/schedstat`, "utf8")) / 1e6);
      } catch {
        // It has crashed.
      }
    }
    looks.push({ from, until: Date.now(), ms: [...usedMs.values()].reduce((sum, ms) => sum + ms) });
  };
  look();
  const timer = setInterval(look, 10);
  const onLongTask = (began, duration) => {
    look();
    const before = looks.findLast(({ until }) => until <= began) ?? looks[0];
    const after = looks.find(({ from }) => from >= began + duration) ?? looks.at(-1);
    note("taskMs", duration);
    note("taskCpuMs", Math.min(duration, after.ms - before.ms));
  };
  return { onLongTask, stop: () => clearInterval(timer) };
}

/** In the page and in its worker, before anything else. */
function watchWasm() {
  const memories = [];
  globalThis.wasmBytes = () => memories.reduce((sum, memory) => sum + memory.buffer.byteLength, 0);
  WebAssembly.Instance = class extends WebAssembly.Instance {
    constructor(...given) {
      super(...given);
      memories.push(this.exports.memory);
    }
  };
}

/** In the page, before anything else: tells of each chunk that is sent. */
function watchChunks() {
  globalThis.chunks = { bytesLeft: Infinity };
  const mayLeave = (url, body) => {
    if (!String(url).includes(".Chunks/Write")) return true;
    if (globalThis.chunks.bytesLeft <= 0) return false;
    globalThis.chunks.bytesLeft -= body.size ?? body.byteLength;
    globalThis.onChunk(body.size ?? body.byteLength);
    return true;
  };
  const { open: openXhr, send } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.open = function (method, url, ...rest) {
    this.url = url;
    return openXhr.call(this, method, url, ...rest);
  };
  XMLHttpRequest.prototype.send = function (body) {
    if (mayLeave(this.url, body)) send.call(this, body);
  };
  const plain = globalThis.fetch;
  globalThis.fetch = (url, init) => {
    return !init?.body || mayLeave(url, init.body) ? plain(url, init) : new Promise(() => {});
  };
}

/** Browsers tell only of tasks of more than 50 ms. */
function watchTasks() {
  const tell = (tasks) => tasks.getEntries().forEach(({ startTime, duration }) => globalThis.onLongTask(Date.now() - performance.now() + startTime, duration));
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
