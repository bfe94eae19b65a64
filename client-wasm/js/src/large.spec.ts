import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";

import { IntegrityError, type Progress, Store, StoreError } from "./inline.js";
import { PeerDouble } from "./peer-double.js";
import { Message } from "./protobuf.js";
import { pendingTimers, sleep } from "./virtual-clock.js";

const SIZE = (1 << 20) + 4321;

let cluster: PeerDouble;
let store: Store;
const bytes = Uint8Array.from({ length: SIZE }, (_, at) => at % 251);
const calls = (method: string): number => cluster.nodes.flatMap((node) => node.seen).filter((seen) => seen.method === method).length;
const read = async (key: string): Promise<Uint8Array> => new Uint8Array(await (await store.get(key)).arrayBuffer());

beforeEach(async () => {
  cluster = await PeerDouble.start(3);
  store = new Store({ bucket: "b", endpoints: cluster.urls, timeout: 5_000 });
});
afterEach(() => cluster.stop());

test("what is larger than a chunk goes and comes in chunks", async () => {
  const seen: Progress[] = [];
  const info = await store.put("k", new Blob([bytes], { type: "video/webm" }), { onProgress: (progress) => seen.push(progress) });
  assert.deepEqual([info.size, info.contentType], [SIZE, "video/webm"]);
  assert.deepEqual(seen.at(-1), { loaded: SIZE, total: SIZE });
  assert.ok(seen.every(({ loaded }, at) => loaded >= (seen[at - 1]?.loaded ?? 0)), "it never goes back");
  const got = await store.get("k");
  assert.equal(got.headers.get("content-length"), String(SIZE));
  assert.deepEqual(new Uint8Array(await got.arrayBuffer()), bytes);
  const part = await store.get("k", { range: { start: (1 << 20) - 2, end: (1 << 20) + 3 } });
  assert.equal(part.status, 206);
  assert.deepEqual(new Uint8Array(await part.arrayBuffer()), bytes.slice((1 << 20) - 2, (1 << 20) + 3));
  const [many] = await store.getMany(["k"]);
  assert.ok(many?.ok);
  assert.deepEqual(new Uint8Array(await many.value.arrayBuffer()), bytes);
});

test("a read goes on only with the version that it began with", async () => {
  for (const body of [bytes, bytes.subarray(0, 1000)]) {
    const { version } = await store.put("k", body);
    const rest = { range: { start: body.length - 7 }, ifMatch: version };
    assert.deepEqual(new Uint8Array(await (await store.get("k", rest)).arrayBuffer()), body.slice(-7));
    await assert.rejects(store.get("k", { ...rest, range: { start: body.length } }), { code: "range" });
    const { version: currentVersion } = await store.put("k", "short");
    await assert.rejects(store.get("k", rest), { code: "condition-failed", currentVersion });
  }
});

test("a download renews its file every 10 s, but only while it waits for a chunk", async () => {
  await store.put("k", bytes);
  const renewals: RequestInit[] = [];
  // A chunk takes 35 s, and a renewal is never answered.
  const slowFetch: typeof fetch = async (input, init = {}) => {
    if (!String(input).endsWith("Chunks/Read")) {
      return fetch(input, init);
    }
    if (new Message(new Uint8Array(await (init.body as Blob).arrayBuffer(), 5)).number(6) === 2) {
      renewals.push(init);
      return new Promise(() => undefined);
    }
    const response = await fetch(input, init);
    const reply = new Uint8Array(await response.arrayBuffer());
    return new Response(new ReadableStream({
      async start(controller) {
        for (let at = 0; at < reply.length; at += 3_000) {
          controller.enqueue(reply.slice(at, at + 3_000));
          await sleep(100);
        }
        controller.close();
      },
    }), response);
  };
  const slow = new Store({ bucket: "b", endpoints: cluster.urls, token: "other", fetch: slowFetch }).withToken("own");
  const reader = (await slow.get("k")).body?.getReader() ?? assert.fail();
  for (const length of [1 << 20, 4321, undefined]) {
    await sleep(60_000);
    assert.equal((await reader.read()).value?.length, length);
  }
  assert.deepEqual(renewals.map(({ headers }) => new Headers(headers).get("authorization")), Array(3).fill("Bearer own"));
  assert.ok(renewals.every(({ signal }) => signal?.aborted));
  assert.equal(calls("Chunks/Read"), 2, "nothing is hedged");
  assert.equal(pendingTimers(), 0);
});

test("a range of a small object is verified like the whole", async () => {
  await store.put("k", "hello");
  assert.equal(await (await store.get("k", { range: { suffix: 2 } })).text(), "lo");
  cluster.nodes.forEach((node) => (node.mode = "flips-a-bit"));
  await assert.rejects(store.get("k", { range: { suffix: 2 }, timeout: 2_000 }), IntegrityError);
});

test("progress is told while nodes are waited for, and what has come is given back at an abort", async () => {
  const held = new Store({ bucket: "b", endpoints: cluster.urls, fetch: (input, init) =>
    String(input).endsWith("Chunks/Complete") ? new Promise(() => undefined) : fetch(input, init) });
  const reason = new Error("enough");
  let atTheEnd = 0;
  const onProgress = ({ loaded }: Progress): void => {
    atTheEnd += Number(loaded === SIZE);
    if (atTheEnd === 5) {
      assert.equal(cluster.uploads.size, 1);
      put.abort(reason);
    }
  };
  const put = held.put("k", new Blob([bytes]), { onProgress });
  await assert.rejects(put, reason);
  while (cluster.uploads.size > 0) {
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
});

test("a large array is stored as it was when it was given", async () => {
  const given = bytes.slice();
  const putting = store.put("k", given);
  given.fill(0);
  await putting;
  assert.deepEqual(await read("k"), bytes);
});

test("streams of any pieces are stored", async () => {
  const pieces = function* (): Generator<Uint8Array<ArrayBuffer>> {
    for (let at = 0; at < SIZE; at += 300_007) {
      yield bytes.slice(at, at + 300_007);
    }
  };
  await store.put("iterable", (async function* () { yield* pieces(); })());
  await store.put("stream", new Blob([...pieces()]).stream());
  assert.deepEqual(await read("iterable"), bytes);
  assert.deepEqual(await read("stream"), bytes);
  await store.put("short", new Blob(["short"]).stream());
  assert.equal(await (await store.get("short")).text(), "short");
  await assert.rejects(store.put("k", (async function* () { yield 7 as unknown as Uint8Array; })()), { code: "invalid" });
});

test("chunks that share their memory one after another stay themselves", async () => {
  const film = new Uint8Array(new Uint32Array((20 << 18) + 5).map((_, at) => at).buffer);
  for (const body of [new Blob([film]), new Blob([film]).stream()]) {
    await store.put("k", body);
    assert.equal(Buffer.compare([...cluster.objects.values()][0]!.body, film), 0);
  }
});

test("a file that is picked again sends only what is missing", async () => {
  const sent = async (key: string, lastModified: number): Promise<unknown[]> => {
    cluster.nodes.forEach((node) => node.seen.splice(0));
    await store.put(key, new File([bytes], "film.webm", { lastModified }));
    const chunks = cluster.nodes.flatMap((node) => node.seen).filter(({ method }) => method === "Chunks/Write");
    return [...new Set(chunks.map(({ fields }) => Number(fields.get(4)?.[0] ?? 0)))].sort();
  };
  assert.deepEqual(await sent("k", 5), [0, 1]);
  cluster.objects.clear();
  cluster.uploads.forEach((chunks) => chunks.delete(1));
  assert.deepEqual(await sent("k", 5), [1]);
  assert.deepEqual(await sent("k", 6), [0, 1], "another file");
  assert.deepEqual(await sent("k2", 6), [0, 1], "another object");
  assert.deepEqual(await read("k"), bytes);
});

test("a file of more than 100 GiB is refused before any of it is sent", async () => {
  const huge = Object.defineProperty(new File([bytes], "disk.img"), "size", { value: 100 * 2 ** 30 + 1 });
  await assert.rejects(store.put("k", huge), { code: "too-large" });
  assert.equal(calls("Chunks/Write"), 0);
});

test("a condition that does not hold leaves what has come of a file", async () => {
  const film = (): File => new File([bytes], "film.webm", { lastModified: 5 });
  await store.put("k", film());
  await assert.rejects(store.put("k", film(), { ifNoneMatch: "*" }), { code: "condition-failed" });
  await store.put("k", film());
  assert.deepEqual([calls("Chunks/Write"), calls("Chunks/Abort")], [2, 0]);
});

test("what came before under a file's name and is not this file does not keep it from being stored", async () => {
  await store.put("k", new File([bytes], "disk.img", { lastModified: 5 }));
  const changed = bytes.map((byte) => 255 - byte);
  await store.put("k", new File([changed], "disk.img", { lastModified: 5 }));
  assert.deepEqual(await read("k"), changed, "it kept its date");
  let isFirst = true;
  const onProgress = ({ loaded }: Progress): void => {
    if (loaded === SIZE && isFirst) {
      isFirst = false;
      cluster.uploads.clear();
    }
  };
  await store.put("other", new File([bytes], "film.webm", { lastModified: 5 }), { onProgress });
  assert.deepEqual(await read("other"), bytes, "another page gave the upload up");
});

test("a file that cannot be read for a while goes on where it was", async () => {
  let isGone = false;
  const fails = async (): Promise<never> => {
    await new Promise((resolve) => setTimeout(resolve, 200));
    throw new Error("no such device");
  };
  const film = new File([bytes], "film.webm", { lastModified: 5 });
  const slice = film.slice.bind(film);
  film.slice = (from = 0, to) => {
    const piece = slice(from, to);
    isGone ||= from > 0;
    piece.stream = isGone ? () => new ReadableStream({ pull: fails }) : piece.stream;
    return piece;
  };
  await assert.rejects(store.put("k", film), { code: "invalid" });
  assert.deepEqual([calls("Chunks/Write"), calls("Chunks/Abort")], [1, 0]);
  await store.put("k", new File([bytes], "film.webm", { lastModified: 5 }));
  assert.equal(calls("Chunks/Write"), 2);
});

test("a put from a stream that gives nothing can be ended, and the stream hears of it", async () => {
  for (const given of [undefined, new Uint8Array(2 << 20)]) {
    let isCancelled = false;
    const stream = new ReadableStream<Uint8Array>({
      start: (to) => given && to.enqueue(given),
      cancel: () => void (isCancelled = true),
    });
    const put = store.put("k", stream);
    await new Promise((resolve) => setTimeout(resolve, 50));
    const reason = new Error("enough");
    put.abort(reason);
    await assert.rejects(put, reason);
    assert.ok(isCancelled);
  }
});

test("a chunk that fails while nobody waits for it ends the put", async () => {
  cluster.nodes.forEach((node) => (node.mode = "refused-by-proxy"));
  const pieces = async function* (): AsyncGenerator<Uint8Array> {
    yield new Uint8Array(2 << 20);
    await put.catch(() => undefined);
    cluster.nodes.forEach((node) => (node.mode = "well"));
    yield new Uint8Array(1);
  };
  const put: Promise<unknown> = store.put("k", pieces());
  await assert.rejects(put, StoreError);
  assert.equal(calls("Chunks/Complete"), 0);
});

test("a damaged chunk is never handed over", async () => {
  await store.put("k", new Blob([bytes]));
  const [first, got] = [await store.get("k"), await store.get("k")];
  cluster.nodes[0]!.mode = "flips-a-bit";
  assert.deepEqual(new Uint8Array(await first.arrayBuffer()), bytes, "the others have it");
  cluster.nodes.forEach((node) => (node.mode = "flips-a-bit"));
  await assert.rejects(got.arrayBuffer(), (error: unknown) => error instanceof IntegrityError);
});

test("a put can be paused, and ended", async () => {
  const paused = store.put("k", new Blob([bytes]));
  paused.pause();
  await new Promise((resolve) => setTimeout(resolve, 100));
  assert.equal(calls("Chunks/Write"), 0);
  paused.resume();
  await paused;
  const ended = store.put("other", new Blob([bytes]));
  ended.pause();
  const reason = new Error("enough");
  ended.abort(reason);
  await assert.rejects(ended, reason);
  assert.equal(cluster.objects.has("other"), false);
});

test("a pause holds back the last word, too", async () => {
  let isPaused = false;
  const onProgress = ({ loaded }: Progress): void => {
    if (loaded === SIZE && !isPaused) {
      isPaused = true;
      put.pause();
    }
  };
  const put = store.put("k", new Blob([bytes]), { onProgress });
  while (!isPaused) {
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
  await new Promise((resolve) => setTimeout(resolve, 100));
  assert.equal(calls("Chunks/Complete"), 0);
  put.resume();
  assert.equal((await put).size, SIZE);
});

test("puts and gets go on after the page was frozen for an hour", async (context) => {
  await store.put("k", new Blob([bytes]));
  const got = await store.get("k");
  const clock = performance.now.bind(performance);
  let frozenMs = 0;
  context.mock.method(performance, "now", () => clock() + frozenMs);
  for (const call of [() => store.put("other", new Blob([bytes])), () => got.arrayBuffer()]) {
    const seen = (): number => calls("Chunks/Write") + calls("Chunks/Read");
    const before = seen();
    cluster.nodes.forEach((node) => (node.mode = "silent"));
    const calling = call();
    while (seen() === before) {
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    frozenMs += 3_600_000;
    cluster.nodes.forEach((node) => {
      node.mode = "well";
      node.breakOff();
    });
    await calling;
  }
  assert.deepEqual(await read("other"), bytes);
});

test("a file that is put twice at once is sent once", async () => {
  const file = (): File => new File([bytes], "film.webm", { lastModified: 5 });
  let other: Promise<unknown> | undefined;
  const fetchLate: typeof fetch = async (input, init) => {
    if (String(input).endsWith("Chunks/Write")) {
      // It has found nothing there, and now another tab is faster.
      await (other ??= store.put("k", file()));
    }
    return fetch(input, init);
  };
  const slow = new Store({ bucket: "b", endpoints: cluster.urls, timeout: 5_000, fetch: fetchLate });
  assert.equal((await slow.put("k", file())).size, SIZE);
  assert.deepEqual([cluster.uploads.size, calls("Chunks/Abort"), calls("Chunks/Complete")], [1, 0, 2]);
  assert.deepEqual(await read("k"), bytes);
});
