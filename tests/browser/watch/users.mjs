// Scenarios in which the user of a page changes. Each gets a fresh page and an empty bucket.

import assert from "node:assert/strict";

/** Gives Ann and Bob a folder each and a shared one. The page gets `session.token`, `app` and the helpers below. */
async function setUp({ page, admin, userToken }) {
  const verbs = ["read", "list", "create", "replace"];
  await admin.buckets.create(admin.bucket, { allow: [{ prefix: "users/{sub}/", verbs }, { prefix: "shared/", verbs }] });
  await page.evaluate((tokens) => {
    const session = { token: tokens.ann };
    Object.assign(globalThis, {
      tokens,
      session,
      app: newStore({ token: () => session.token }),
      codeOf: (call) => call.then(() => "ok", ({ code }) => code),
      film: () => new File([new Uint8Array(3 << 20)], "film.webm", { lastModified: 5 }),
      unfinishedKeys: async (store) => (await store.unfinished()).map(({ key }) => key),
      /** Sends all chunks of the film, and calls `interrupt` before they become an object. */
      putChunks(store, key, interrupt) {
        const put = store.put(key, film(), {
          onProgress({ loaded, total }) {
            if (loaded === total) interrupt();
          },
        });
        return codeOf(put);
      },
      reaches: (watch, isReached) => new Promise((resolve) => {
        watch.subscribe(() => isReached(watch.getSnapshot()) && resolve(watch.getSnapshot()));
      }),
    });
  }, { ann: userToken(600), renewed: userToken(700), bob: userToken(600, { sub: "bob" }) });
}

export const scenarios = {
  async "next-user-watch"(context) {
    await setUp(context);
    await context.admin.put("users/ann/secret", "");
    for (const variant of ["plain", "async", "still-subscribed"]) {
      const seen = await context.page.evaluate(async (variant) => {
        session.token = tokens.ann;
        const store = newStore({ token: variant === "plain" ? () => session.token : async () => session.token });
        const ofAnn = store.watch("users/ann/");
        let end;
        await new Promise((resolve) => {
          end = ofAnn.subscribe(() => ofAnn.getSnapshot().status === "live" && resolve());
        });
        if (variant !== "still-subscribed") end();
        session.token = tokens.bob;
        const ofBob = store.watch("users/ann/");
        const shown = [...ofBob.getSnapshot().objects];
        const { error } = await reaches(ofBob, ({ status, objects }) => shown.push(...objects) > 0 || status === "error");
        // Her stream ends when it reopens, which races with his.
        while (variant === "still-subscribed" && ofAnn.getSnapshot().status !== "error") await new Promise((resolve) => setTimeout(resolve, 10));
        const left = ofAnn.getSnapshot();
        await store.close();
        return { shown: shown.length, code: error?.code, left: [left.objects.length, left.error?.code ?? "none"] };
      }, variant);
      assert.deepEqual(seen, { shown: 0, code: "forbidden", left: [0, variant === "still-subscribed" ? "user-changed" : "none"] }, variant);
    }
  },

  async "one-user-one-stream"(context) {
    await setUp(context);
    const open = await context.page.evaluate(async () => {
      const requests = [];
      const store = newStore({
        token: async () => session.token,
        fetch(url, init) {
          if (url.endsWith("/Watch")) requests.push(init);
          return fetch(url, init);
        },
      });
      const live = (prefix) => reaches(store.watch(prefix), ({ status }) => status === "live");
      const openTokens = () => requests.filter(({ signal }) => !signal.aborted)
        .map(({ headers }) => Object.keys(tokens).find((name) => headers.authorization === `Bearer ${tokens[name]}`));
      await Promise.all(["a/", "b/", "c/"].map((name) => live(`shared/${name}`)));
      const before = openTokens();
      session.token = tokens.renewed;
      await live("shared/d/");
      return [before, openTokens()];
    });
    assert.deepEqual(open, [["ann"], ["renewed"]]);
  },

  async "next-user-uploads"(context) {
    await setUp(context);
    const result = await context.page.evaluate(async () => {
      let queued;
      const large = await putChunks(app, "shared/film", () => {
        queued ??= [1, 1, 100_000].map((size, at) => codeOf(app.put(`shared/${at}`, new Uint8Array(size))));
        session.token = tokens.bob;
      });
      const codes = [large, ...await Promise.all(queued)];
      const ofBob = await unfinishedKeys(app);
      session.token = undefined;
      const ofNobody = await unfinishedKeys(app);
      session.token = tokens.renewed;
      return { codes, ofBob, ofNobody, ofAnn: await unfinishedKeys(app) };
    });
    assert.deepEqual(result, { codes: Array(4).fill("user-changed"), ofBob: [], ofNobody: [], ofAnn: ["shared/film"] });
    assert.deepEqual((await context.admin.listPage()).objects, []);
  },

  async "close-and-resume"(context) {
    await setUp(context);
    const result = await context.page.evaluate(async () => {
      const watch = app.watch("shared/");
      await reaches(watch, ({ status }) => status === "live");
      const code = await putChunks(app, "shared/film", () => app.close());
      await app.close();
      const next = newStore({ token: tokens.renewed });
      const before = await unfinishedKeys(next);
      const { size } = await next.put("shared/film", film());
      return [code, watch.getSnapshot().error?.code, before, size, await unfinishedKeys(next)];
    });
    assert.deepEqual(result, ["closed", "closed", ["shared/film"], 3 << 20, []]);
  },

  /** Version 0.1 wrote the same notes, under names without the user. */
  async "notes-without-user"(context) {
    await setUp(context);
    const keys = await context.page.evaluate(async () => {
      const isStored = Promise.withResolvers();
      const interrupted = newStore({
        token: tokens.ann,
        fetch: (url, init) => (url.endsWith("/Complete") ? new Promise(() => isStored.resolve()) : fetch(url, init)),
      });
      const put = codeOf(interrupted.put("shared/film", film()));
      await isStored.promise;
      await Promise.all([interrupted.close(), put]);
      const done = (request) => new Promise((resolve) => request.addEventListener("success", () => resolve(request.result)));
      const notes = (await done(indexedDB.open("holdfast"))).transaction("uploads", "readwrite").objectStore("uploads");
      const name = (await done(notes.getAllKeys())).find((each) => each.includes(app.bucket));
      notes.put(await done(notes.get(name)), `holdfast ${JSON.stringify([[location.origin], app.bucket])} ${name.split(" ").at(-1)}`);
      await done(notes.delete(name));
      const [ann, bob] = [app, newStore({ token: tokens.bob })];
      const seen = [await unfinishedKeys(bob), await unfinishedKeys(ann), await unfinishedKeys(bob)];
      await (await ann.unfinished())[0].discard();
      return [...seen, await unfinishedKeys(ann)];
    });
    assert.deepEqual(keys, [[], ["shared/film"], [], []]);
  },
};
