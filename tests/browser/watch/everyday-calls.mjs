// Scenarios for paging, bulk deletes and conditional updates. Each gets a fresh page and an empty bucket.

import assert from "node:assert/strict";

export const scenarios = {
  async "list-page"({ page, admin }) {
    await admin.putMany(["a", "b/1", "b/2", "c"].map((key) => ({ key, body: "" })));
    const pages = await page.evaluate(async () => {
      const first = await store.listPage("", { delimiter: "/", pageSize: 2, cursor: null });
      const second = await store.listPage("", { delimiter: "/", pageSize: 2, cursor: first.cursor });
      return [first, second].map(({ objects, prefixes, cursor }) => [...objects.map(({ key }) => key), ...prefixes, cursor === null]);
    });
    assert.deepEqual(pages, [["a", "b/", false], ["c", true]]);
  },

  async deletes({ page, admin, userToken }) {
    await admin.buckets.create(admin.bucket, { allow: [{ prefix: "", verbs: ["list"] }] });
    await admin.putMany(["a", "dir", ...Array.from({ length: 205 }, (_, index) => `dir/${index}`)].map((key) => ({ key, body: "" })));
    const results = await page.evaluate(async (token) => {
      const progress = [];
      const refused = [store.deletePrefix(""), store.deletePrefix(undefined, { all: true }), store.deleteMany("a"), newStore({ token }).deletePrefix("a")];
      return {
        refused: await Promise.all(refused.map((call) => call.catch(({ code }) => code))),
        many: (await store.deleteMany(["a", "none", ""])).map(({ value, error }) => value ?? error.code),
        count: await store.deletePrefix("dir/", { onProgress: ({ deleted }) => progress.push(deleted) }),
        progress,
        rest: await store.deletePrefix("", { all: true }),
      };
    }, userToken(600));
    assert.deepEqual(results, {
      refused: ["invalid", "invalid", "invalid", "forbidden"], many: [true, false, "invalid"], count: 205, progress: [200, 205], rest: 1,
    });
  },

  async "set-metadata"({ page, admin }) {
    for (const body of ["small", "large".repeat(500_000)]) {
      const old = await admin.put("k", body, { metadata: { old: "1" }, contentLanguage: "en", contentDisposition: "inline" });
      const codes = await page.evaluate(async (ifMatch) => {
        await store.setMetadata("k", { contentDisposition: "", ifMatch });
        await Promise.all([{ metadata: { a: "b" } }, { contentType: "a/b" }, { cacheControl: "no-store" }].map((each) => store.setMetadata("k", each)));
        const refused = [store.setMetadata("k", { ifMatch }), store.setMetadata("none", {}), store.setMetadata("k", { metadata: { "A B": "" } })];
        return Promise.all(refused.map((call) => call.catch(({ code }) => code)));
      }, old.version);
      assert.deepEqual(codes, ["condition-failed", "not-found", "invalid"]);
      const response = await admin.get("k");
      const { metadata, contentType, cacheControl, contentLanguage, contentDisposition } = response.info;
      assert.deepEqual([metadata, contentType, cacheControl, contentLanguage, contentDisposition], [{ a: "b" }, "a/b", "no-store", "en", undefined]);
      assert((await response.text()) === body, "the body has changed");
    }
  },

  async update({ page }) {
    const results = await page.evaluate(async () => {
      const increment = async (current) => String((current ? await current.json() : 0) + 1);
      await store.update("n", increment, { contentType: "a/b", metadata: { a: "b" }, cacheControl: "no-store" });
      await Promise.all(Array.from({ length: 8 }, () => newStore().update("n", increment)));
      const counter = await store.get("n");
      await store.put("large", "x".repeat(1_100_000));
      let calls = 0;
      const { size } = await store.update("large", async (current) => {
        if (calls++ === 0) await store.put("large", "y".repeat(1_200_000));
        return `${await current.text()}!`;
      });
      return [await counter.text(), counter.info.contentType, counter.info.metadata, counter.info.cacheControl, calls, size];
    });
    assert.deepEqual(results, ["9", "a/b", { a: "b" }, "no-store", 2, 1_200_001]);
  },
};
