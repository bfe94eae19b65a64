// Scenarios for write limits, usage and unfinished uploads. Each gets an empty bucket, and a fresh page if it needs one.

import assert from "node:assert/strict";

import { Admin } from "../../../client-wasm/js/dist/admin.js";
import { Store } from "../../../client-wasm/js/dist/inline.js";
import { until } from "../../harness/wait.mjs";

const MIB = 1 << 20;
const FOLDER = "users/ann/";
const rule = (limits) => ({ prefix: "users/{sub}/", verbs: ["read", "list", "create", "replace"], ...limits });
const zeros = (bytes) => new Uint8Array(bytes);

/** Ann's store, with the last parts of the paths that it has called. `before` may delay a request. */
function storeOfAnn({ url, admin, userToken }, before = () => undefined) {
  const methods = [];
  const send = async (to, init) => {
    methods.push(to.split("/").at(-1));
    await before(methods.at(-1));
    return fetch(to, init);
  };
  return { methods, store: new Store({ bucket: admin.bucket, endpoints: url, token: userToken(600), fetch: send }) };
}

const uploadsOf = async ({ url, adminKey, admin }, prefix) =>
  (await new Admin({ endpoints: url, token: adminKey }).listUploads(admin.bucket, prefix)).uploads;

export const scenarios = {
  async "discard-frees-quota"(context) {
    const { page, admin, userToken } = context;
    await admin.buckets.create(admin.bucket, { allow: [rule({ quota: "10Mi" })] });
    await page.evaluate(async (token) => {
      const isStored = Promise.withResolvers();
      const app = newStore({ token, fetch: (url, init) => (url.endsWith("/Complete") ? new Promise(() => isStored.resolve()) : fetch(url, init)) });
      const put = app.put("users/ann/film", new File([new Uint8Array(3 << 20)], "film")).catch(() => undefined);
      await isStored.promise;
      await Promise.all([app.close(), put]);
      globalThis.app = newStore({ token });
    }, userToken(600));
    const used = () => page.evaluate(async () => (await app.usage("users/ann/")).quota.used);
    await until("the upload is charged", async () => (await used()) === 3 * MIB);
    await page.evaluate(async () => (await app.unfinished())[0].discard());
    await until("the quota is free", async () => (await used()) === 0);
    assert.deepEqual(await uploadsOf(context), []);
  },
};

export const nodeScenarios = {
  async "early-refusal"(context) {
    const { admin } = context;
    await admin.buckets.create(admin.bucket, { allow: [rule({ types: ["image/*"], maxSize: "5Mi", quota: "3Mi" })] });
    await admin.put(`${FOLDER}taken`, "");
    const { store, methods } = storeOfAnn(context);
    const file = (bytes, type = "image/png") => new File([zeros(bytes)], "f", { type });
    await assert.rejects(store.put(`${FOLDER}a`, file(2 * MIB, "video/mp4")), { code: "forbidden" });
    await assert.rejects(store.put(`${FOLDER}a.mp4`, file(2 * MIB).stream()), { code: "forbidden" });
    await assert.rejects(store.put(`${FOLDER}a`, file(6 * MIB)), { code: "too-large", limit: 5 * MIB });
    await assert.rejects(store.put(`${FOLDER}a.png`, zeros(4 * MIB)), { code: "quota-exceeded" });
    await assert.rejects(store.put(`${FOLDER}taken`, file(2 * MIB), { ifNoneMatch: "*" }), { code: "condition-failed" });
    const [item] = await store.putMany([{ key: `${FOLDER}a`, body: file(6 * MIB) }]);
    assert.deepEqual([item.error.code, methods.includes("Write")], ["too-large", false]);
    const options = { metadata: { a: "b" }, cacheControl: "no-store", ifNoneMatch: "*" };
    assert.equal((await store.put(`${FOLDER}a`, file(2 * MIB), options)).size, 2 * MIB);
  },

  async usage(context) {
    const { admin } = context;
    await admin.buckets.create(admin.bucket, { quota: "1Gi", allow: [rule({ types: ["image/*"], maxSize: "5Mi", quota: "10Ki" })] });
    await admin.putMany([[`${FOLDER}a`, 1], [`${FOLDER}b`, 5_000], ["other", 2_000]].map(([key, bytes]) => ({ key, body: zeros(bytes) })));
    const { store } = storeOfAnn(context);
    const quotas = [{ prefix: FOLDER, limit: 10_240, used: 6_024 }, { prefix: "", limit: 2 ** 30, used: 8_024 }];
    await until("all replicas have the objects", async () => (await admin.usage()).objects === 3);
    assert.deepEqual(await store.usage(FOLDER), {
      objects: 2, bytes: 5_001, chargedBytes: 6_024, uploadBytes: 0, versions: 0, versionBytes: 0,
      quota: quotas[0], quotas, maxSize: 5 * MIB, types: ["image/*"],
    });
    await assert.rejects(store.usage(), { code: "forbidden" });
    const figures = { code: "quota-exceeded", limit: 10_240, used: 6_024 };
    await assert.rejects(store.put(`${FOLDER}c.png`, zeros(20_000)), figures);
    await assert.rejects(store.put(`${FOLDER}c.png`, zeros(2 * MIB)), figures);
    const batch = await store.putMany(["c.png", "d.png"].map((name) => ({ key: FOLDER + name, body: zeros(20_000) })));
    assert.deepEqual(batch.map(({ error: { code, limit, used } }) => ({ code, limit, used })), [figures, figures]);
  },

  async "failed-uploads-are-aborted"(context) {
    const { admin } = context;
    await admin.buckets.create(admin.bucket, { allow: [rule({ maxSize: "3Mi" })] });
    const { store } = storeOfAnn(context, (method) => method === "Complete" && admin.put(`${FOLDER}raced`, ""));
    await assert.rejects(store.put(`${FOLDER}raced`, new File([zeros(2 * MIB)], "f"), { ifNoneMatch: "*" }), { code: "condition-failed" });
    await assert.rejects(store.put(`${FOLDER}stream`, new Blob([zeros(6 * MIB)]).stream()), { code: "too-large" });
    const onProgress = ({ loaded }) => loaded >= MIB && cancelled.abort();
    const cancelled = store.put(`${FOLDER}cancelled`, new File([zeros(3 * MIB)], "f"), { onProgress });
    await assert.rejects(cancelled, { name: "AbortError" });
    await store.close();
    await until("no upload is left", async () => (await uploadsOf(context)).length === 0);
  },

  async "operator-aborts-upload"(context) {
    const { url, adminKey, admin } = context;
    await admin.buckets.create(admin.bucket, { allow: [rule({})] });
    const { store, methods } = storeOfAnn(context, (method) => method === "Complete" && new Promise(() => undefined));
    const put = assert.rejects(store.put(`${FOLDER}film`, new File([zeros(2 * MIB)], "f")), { code: "outcome-unknown" });
    await until("the chunks are stored", () => methods.includes("Complete"));
    await Promise.all([store.close(), put]);
    const [{ id, idleMs, ...upload }] = await uploadsOf(context, FOLDER);
    assert.deepEqual(upload, { bucket: admin.bucket, key: `${FOLDER}film`, bytes: 2 * MIB, multipart: false });
    assert.deepEqual(await uploadsOf(context, "users/bob/"), []);
    await assert.rejects(new Admin({ endpoints: url, token: context.userToken(600) }).abortUpload({ id, ...upload }), { code: "forbidden" });
    for (const _ of ["first", "again"]) await new Admin({ endpoints: url, token: adminKey }).abortUpload({ id, ...upload });
    await until("no upload is left", async () => (await uploadsOf(context)).length === 0);
  },

  /** Bypasses nginx, whose default limit for a header is 8 KiB. */
  async "long-token"({ nodes, admin, userToken }) {
    await admin.buckets.create(admin.bucket, { allow: [rule({})] });
    const token = userToken(600, { padding: "x".repeat(18_200) });
    assert(token.length > 24_000 && token.length <= 24_576, `${token.length} bytes`);
    const store = new Store({ bucket: admin.bucket, endpoints: nodes[0].url, endpointsOnly: true, token });
    assert.equal((await store.put(`${FOLDER}a`, zeros(2 * MIB))).size, 2 * MIB);
  },
};
