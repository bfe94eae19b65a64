// What the package must do in a browser. Each runs in the page, on its own: it gets { endpoints, deadEndpoint, run } and throws when
// something is wrong; what it returns is reported.

import { conventions } from "./conventions.mjs";
import { flow, manyCalls } from "./flow.mjs";

export const checks = {
  "put, get, head, delete": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const key = `${run}/plain.txt`;
    const put = await store.put(key, new Blob(["hello"], { type: "text/plain" }), { metadata: { colour: "grün", "x-n": "7" } });
    const got = await store.get(key);
    same(await got.text(), "hello", "body");
    same(got.headers.get("content-type"), "text/plain", "content type");
    same(got.info, put, "info");
    same(put.metadata, { colour: "grün", "x-n": "7" }, "metadata");
    same(put.hash, "ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f", "hash");
    const head = await store.head(key);
    same(head.version, put.version, "head");
    if (head.replicas.length === 0) throw new Error("no replicas");
    same(await store.delete(key), true, "delete");
    same(await store.delete(key), false, "second delete");
    same(await store.head(key), null, "head of nothing");
    const error = await store.get(key).catch((caught) => caught);
    if (!(error instanceof holdfast.NotFoundError)) throw new Error(`get of nothing: ${error}`);
    return { replicas: head.replicas.length };
  },

  conditions: async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const key = `${run}/conditions`;
    const fails = async (call, version) => {
      const error = await call.catch((caught) => caught);
      if (!(error instanceof holdfast.ConditionFailedError) || error.currentVersion !== version) throw new Error(`expected condition-failed at ${version}: ${error}`);
    };
    await fails(store.put(key, "0", { ifMatch: "*" }), null);
    const first = await store.put(key, "1", { ifNoneMatch: "*" });
    await fails(store.put(key, "2", { ifNoneMatch: "*" }), first.version);
    const second = await store.put(key, "2", { ifMatch: first.version });
    await fails(store.put(key, "3", { ifMatch: first.version }), second.version);
    await fails(store.delete(key, { ifMatch: first.version }), second.version);
    const unchanged = await store.get(key, { ifNoneMatch: second.version });
    if (unchanged.status !== 304) throw new Error(`status ${unchanged.status} instead of 304`);
    await store.delete(key, { ifMatch: second.version });
  },

  "names that are hard to write": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const names = ["with spaces.txt", "it's \"quoted\".txt", "100%.txt", "a%20b", "c#sharp", "what?", "中文 文件.txt", "ünïcödé/é", "a+b&c=d;e", "🦀.rs", "back\\slash", "<b>"];
    for (const name of names) {
      const key = `${run}/names/${name}`;
      await store.put(key, name, { contentType: "text/plain;charset=utf-8" });
      if (await (await store.get(key)).text() !== name) throw new Error(`get of ${key}`);
      const plain = await fetch(await store.url(key));
      if (!plain.ok || await plain.text() !== name) throw new Error(`plain HTTP get of ${key}: ${plain.status}`);
    }
    const listed = [];
    for await (const object of store.list(`${run}/names/`, { pageSize: 5 })) listed.push(object.key.slice(`${run}/names/`.length));
    const bytes = (text) => Array.from(new TextEncoder().encode(text), (byte) => byte.toString(16).padStart(2, "0")).join("");
    const sorted = [...names].sort((a, b) => (bytes(a) < bytes(b) ? -1 : 1));
    if (JSON.stringify(listed) !== JSON.stringify(sorted)) throw new Error(`listed ${JSON.stringify(listed)}`);
    return { names: names.length };
  },

  "sizes: empty, one byte, one chunk, one more, many": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const largest = new Uint8Array((20 << 20) + 4321);
    for (let at = 0; at < largest.length; at += 65536) crypto.getRandomValues(largest.subarray(at, at + 65536));
    for (const body of [0, 1, 1 << 20, (1 << 20) + 1, largest.length].map((size) => largest.slice(0, size))) {
      const key = `${run}/size-${body.length}`;
      const info = await store.put(key, new Blob([body]));
      const got = new Uint8Array(await (await store.get(key)).arrayBuffer());
      if (info.size !== body.length || got.length !== body.length || got.some((byte, at) => byte !== body[at])) throw new Error(`${body.length} bytes came back as ${got.length}`);
    }
    for (const size of [1 << 20, largest.length]) {
      const part = await store.get(`${run}/size-${size}`, { range: { start: size - 20, end: size - 10 } });
      const got = new Uint8Array(await part.arrayBuffer());
      const range = `bytes ${size - 20}-${size - 11}/${size}`;
      if (part.status !== 206 || part.headers.get("content-range") !== range || got.length !== 10 || got.some((byte, at) => byte !== largest[size - 20 + at])) throw new Error(`range of ${size}`);
    }
  },

  "a stream goes up, and down into another": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const blob = new Blob([new Uint8Array(5 << 20).fill(1), new Uint8Array(5 << 20).fill(2)]);
    const info = await store.put(`${run}/stream`, blob.stream(), { contentType: "video/webm" });
    const parts = [];
    const saved = await store.saveTo(`${run}/stream`, new WritableStream({ write: (part) => void parts.push(part) }));
    const [before, after] = [await blob.arrayBuffer(), await new Blob(parts).arrayBuffer()].map((buffer) => new Uint8Array(buffer));
    if (saved.hash !== info.hash || before.length !== after.length || before.some((byte, at) => byte !== after[at])) throw new Error("it came back changed");
  },

  "a worker hashes, and lets no damaged chunk through": async ({ endpoints, run }) => {
    const [key, body, jobs] = [`${run}/worker`, Uint8Array.from({ length: 5 << 20 }, (_, at) => at % 251), []];
    let toDamage = 2;
    const store = new holdfast.Store({ bucket: "e2e", endpoints, fetch: async (url, init) => {
      const response = await fetch(url, init);
      if (!url.endsWith("Chunks/Read") || toDamage-- <= 0) return response;
      const bytes = new Uint8Array(await response.arrayBuffer());
      bytes[500_000] ^= 1;
      return new Response(bytes, response);
    } });
    const { postMessage } = Worker.prototype;
    Worker.prototype.postMessage = function (message, transfer) {
      jobs.push(message.job?.kind);
      this.onmessage = ({ data }) => data !== null && data.result === undefined && jobs.push("refused");
      postMessage.call(this, message, transfer);
    };
    try {
      // Nobody waits for a worker that is starting.
      for (let round = 0; round < 20 && !jobs.includes("chunk"); round += 1) await store.put(key, body);
      const got = new Uint8Array(await (await store.get(key)).arrayBuffer());
      if (got.length !== body.length || got.some((byte, at) => byte !== body[at])) throw new Error("it came back changed");
    } finally {
      Worker.prototype.postMessage = postMessage;
    }
    const refused = jobs.filter((kind) => kind === "refused").length;
    if (!["chunk", "root", "verify", "refused"].every((kind) => jobs.includes(kind)) || refused > 2) throw new Error(`the worker's jobs: ${jobs}`);
  },

  "copies and new names, small and large": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    for (const size of [5, (3 << 20) + 1]) {
      const [old, copied, moved] = ["old", "copied", "moved"].map((name) => `${run}/${name}-${size}`);
      const { hash } = await store.put(old, new Uint8Array(size).fill(7));
      if ((await store.copy(old, copied)).hash !== hash) throw new Error(`the copy of ${size} bytes has another hash`);
      await store.rename(old, moved);
      const got = await (await store.get(moved)).arrayBuffer();
      if (got.byteLength !== size || await store.head(old) !== null) throw new Error(`${size} bytes under a new name`);
    }
  },

  "a rename loses nothing that it meets": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const [old, fresh, taken] = ["source", "fresh", "taken"].map((name) => `${run}/${name}`);
    await Promise.all([store.put(old, "first"), store.put(taken, "kept")]);
    const refusal = await store.rename(old, taken, { ifNoneMatch: "*" }).catch((caught) => caught);
    if (refusal.code !== "condition-failed") throw new Error(`onto a key that is taken: ${refusal}`);
    const overtaken = async (url, init) => {
      if (url.endsWith("Objects/Rename")) await store.put(old, "second");
      return fetch(url, init);
    };
    const late = await new holdfast.Store({ bucket: "e2e", endpoints, fetch: overtaken }).rename(old, fresh).catch((caught) => caught);
    if (late.code !== "condition-failed" || await store.head(fresh) !== null) throw new Error(`of a key that has changed: ${late}`);
    const texts = await Promise.all([old, taken].map(async (key) => (await store.get(key)).text()));
    if (texts.join() !== "second,kept") throw new Error(`${texts}`);
  },

  "progress of an upload": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const events = [];
    await store.put(`${run}/progress`, new Uint8Array(1 << 20), { onProgress: ({ loaded }) => events.push(loaded) });
    if (events.at(-1) !== 1 << 20 || events.some((loaded, at) => at > 0 && loaded < events[at - 1])) throw new Error(`events ${events}`);
    return { events: events.length };
  },

  "abort and timeout": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    await store.put(`${run}/abort`, "x");
    const reason = { why: "the user said so" };
    for (const call of [(signal) => store.get(`${run}/abort`, { signal }), (signal) => store.put(`${run}/abort`, new Uint8Array(1 << 20), { signal })]) {
      const controller = new AbortController();
      const result = call(controller.signal).then(() => "done", (caught) => caught);
      controller.abort(reason);
      if (await result !== reason) throw new Error("an abort must reject with the signal's reason");
    }
    const error = await store.get(`${run}/abort`, { signal: AbortSignal.abort(reason) }).catch((caught) => caught);
    if (error !== reason) throw new Error("an aborted signal must reject at once");
    const large = store.put(`${run}/abort`, new Uint8Array(20 << 20), { onProgress: ({ loaded }) => loaded > 0 && large.abort(reason) });
    if (await large.catch((caught) => caught) !== reason) throw new Error("a large put must end in its middle");
    if (await (await store.get(`${run}/abort`)).text() !== "x") throw new Error("an aborted put has replaced the object");
  },

  "many at once": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const items = Array.from({ length: 500 }, (_, at) => ({ key: `${run}/many/${at}`, body: `body ${at}` }));
    const begun = performance.now();
    const puts = await store.putMany(items);
    const putMs = performance.now() - begun;
    const failed = puts.filter((put) => !put.ok);
    if (failed.length > 0) throw new Error(`${failed.length} puts failed: ${failed[0].error}`);
    const gets = await store.getMany([...items.map((item) => item.key), `${run}/many/none`]);
    for (const [at, item] of items.entries()) {
      if (!gets[at].ok || await gets[at].value.text() !== item.body) throw new Error(`get ${at}: ${gets[at].error}`);
    }
    if (gets[500].ok || gets[500].error.code !== "not-found") throw new Error("the one that is not there");
    return { putsPerSecond: Math.round(500_000 / putMs) };
  },

  "bad input is refused in words": async ({ endpoints }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    for (const key of ["", "a/../b", "nul\0", "k".repeat(1025)]) {
      const error = await store.put(key, "x").catch((caught) => caught);
      if (!(error instanceof holdfast.InvalidError)) throw new Error(`${JSON.stringify(key.slice(0, 20))}: ${error}`);
    }
  },

  "the cluster": async ({ endpoints }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const status = await store.cluster();
    if (status.nodes.length === 0 || status.partitions.total !== 1024) throw new Error(JSON.stringify(status));
    if (status.places.length !== 0) throw new Error("nobody asked for places");
    const { places } = await store.cluster({ places: true });
    const isThere = (at) => at < status.nodes.length;
    if (places.length !== 1024 || !places.every(({ replicas }) => replicas.length > 0 && replicas.every(isThere))) {
      throw new Error(JSON.stringify(places));
    }
    return { nodes: status.nodes.length };
  },

  "a dead first endpoint": async ({ endpoints, deadEndpoint, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints: [deadEndpoint, ...endpoints] });
    const begun = performance.now();
    await store.put(`${run}/failover`, "x");
    return { failoverMs: Math.round(performance.now() - begun) };
  },

  "no node at all": async ({ deadEndpoint }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints: deadEndpoint, timeout: 2_000 });
    const error = await store.put("k", "x").catch((caught) => caught);
    if (!(error instanceof holdfast.NetworkError) || !error.retryable || !error.hint) throw new Error(`put: ${error}`);
  },

  "a worker that is forbidden, or whose script is missing": async ({ endpoints, run }) => {
    const Real = Worker;
    const broken = {
      forbidden: function () { throw new DOMException("from another origin", "SecurityError"); },
      missing: function (_, options) { return new Real("/missing.js", options); },
    };
    try {
      for (const [name, worker] of Object.entries(broken)) {
        globalThis.Worker = worker;
        const store = new (await loadAnew(name)).Store({ bucket: "e2e", endpoints });
        await store.put(`${run}/${name}`, new Uint8Array(3 << 20).fill(3));
        const got = new Uint8Array(await (await store.get(`${run}/${name}`)).arrayBuffer());
        if (got.length !== 3 << 20 || got.some((byte) => byte !== 3)) throw new Error(`${name}: it came back changed`);
      }
    } finally {
      globalThis.Worker = Real;
    }
  },

  ...conventions,
  ...flow,
};

export const endurance = {
  "a <video> seeks in a large object": async ({ endpoints, run }) => {
    // Sound alone, which needs no encoder: a WAV file of 8 bits at 8 kHz, nearly an hour of it.
    const [rate, seconds] = [8_000, 3_200];
    const words = (...numbers) => new Uint32Array(numbers);
    const wave = ["RIFF", words(36 + rate * seconds), "WAVEfmt ", words(16, 0x1_0001, rate, rate, 0x8_0001), "data", words(rate * seconds)];
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    await store.put(`${run}/hour.wav`, new Blob([...wave, new Uint8Array(rate * seconds).fill(128)], { type: "audio/wav" }));
    const video = Object.assign(document.createElement("video"), { preload: "metadata" });
    const once = (event) => new Promise((resolve, reject) => {
      video.addEventListener(event, resolve);
      video.onerror = () => reject(new Error(video.error.message));
    });
    video.src = await store.url(`${run}/hour.wav`);
    await once("loadedmetadata");
    video.currentTime = seconds - 10;
    await once("seeked");
    if (Math.round(video.currentTime) !== seconds - 10) throw new Error(`it is at ${video.currentTime} of ${video.duration} s`);
  },

  ...manyCalls,
};
