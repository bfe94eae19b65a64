// No render may show the data of another store, prefix or user.

import assert from "node:assert/strict";

/** Stores a secret of Ann's. The page gets `useAll`, `isFull`, `isEmpty`, and `session`, which `app` takes its token from. */
async function setUp({ page, load, admin, ann }) {
  await admin.put(`${ann.folder}secret`, "of Ann");
  await load("hooks-page.mjs");
  await page.evaluate(() => {
    const session = { token: () => ann.token };
    Object.assign(globalThis, {
      session,
      app: newStore({ token: async (request) => session.token(request) }),
      useAll: (store, folder) => ({
        listing: useListing(store, folder),
        picture: usePicture(store, `${folder}secret`),
        usage: useUsage(store, folder),
        ...useUploads(store),
      }),
      isFull: ({ listing, picture, usage }) => listing.objects.length > 0 && picture.src && usage.usage,
      isEmpty: ({ listing, picture, usage, uploads }) => listing.objects.length + uploads.length === 0 && !picture.src && !usage.usage,
      isRefused: ({ listing, picture, usage }, code) => [listing, picture, usage].every(({ error }) => error?.code === code),
    });
  });
}

/** Shows Ann's folder through the global `name`, with one upload. */
async function signInAnn(page, name) {
  await page.evaluate(async (name) => {
    session.token = () => ann.token;
    probe(() => useAll(globalThis[name], ann.folder), "first");
    await now.upload(`${ann.folder}upload`, "of Ann");
  }, name);
  await page.waitForFunction(() => isFull(now) && now.uploads.length > 0);
}

export const scenarios = {
  async "changed-arguments"(context) {
    const { page } = context;
    await setUp(context);
    await signInAnn(page, "store");
    await page.evaluate(() => probe(() => useAll(store, `${ann.folder}empty/`), "first"));
    await page.waitForFunction(() => now.listing.status === "live" && now.picture.src && now.usage.usage);
    assert(await page.evaluate(() => commits.every(({ listing, picture, usage }) => {
      return listing.objects.length === 0 && (picture.src ?? "/empty/").includes("/empty/") && !usage.usage?.objects;
    })), "another prefix");

    await signInAnn(page, "store");
    await page.evaluate(() => {
      const next = newStore({ token: bob.token });
      probe(() => useAll(next, ann.folder), "first");
    });
    await page.waitForFunction(() => isRefused(now, "forbidden"));
    assert(await page.evaluate(() => commits.every(isEmpty)), "another store");

    await signInAnn(page, "store");
    await page.evaluate(() => store.close());
    await page.waitForFunction(() => isEmpty(now) && isRefused(now, "closed"));
  },

  async "next-user"(context) {
    const { page } = context;
    await setUp(context);
    await signInAnn(page, "app");
    await page.evaluate(() => {
      session.token = () => bob.token;
      probe(() => useAll(app, ann.folder), "second");
    });
    await page.waitForFunction(() => isRefused(now, "forbidden"));
    assert(await page.evaluate(() => commits.every(isEmpty)), "after a remount");

    await signInAnn(page, "app");
    await page.evaluate(() => {
      session.token = () => bob.token;
      probe(() => useAll(app, ann.folder), "first");
    });
    await page.waitForFunction(() => isEmpty(now) && isRefused(now, "forbidden"));

    await signInAnn(page, "app");
    await page.evaluate(() => {
      session.token = () => undefined;
      return app.head("public/anything");
    });
    await page.waitForFunction(() => isEmpty(now) && now.picture.error);
  },

  async "failing-token-function"(context) {
    const { page } = context;
    await setUp(context);
    await signInAnn(page, "app");
    await page.evaluate(() => {
      session.token = () => Promise.reject(new Error("signed out"));
      probe(() => useAll(app, ann.folder), "second");
    });
    await page.waitForFunction(() => now.picture.error?.code === "unauthenticated");
    assert(await page.evaluate(() => commits.every(isEmpty)));
    await page.evaluate(() => {
      session.token = () => ann.token;
      probe(() => useAll(app, ann.folder), "second");
    });
    await page.waitForFunction(() => isFull(now) && now.uploads.length === 1);
  },

  async "renewed-token"(context) {
    const { page, node, ann, count } = context;
    await setUp(context);
    await signInAnn(page, "app");
    await page.evaluate(async (renewed) => {
      session.token = ({ refresh }) => {
        if (!refresh) return undefined;
        session.token = () => renewed;
        return renewed;
      };
      commits.length = 0;
      await now.upload(`${ann.folder}later`, "of Ann");
    }, node.issuer.token(ann.folder.split("/")[1], { jti: "renewed" }));
    await page.waitForFunction(() => now.uploads[1]?.state === "done");
    assert(await page.evaluate(() => commits.every(isFull)));
    assert.equal(await count("signer"), 1);
  },

  async "retry-as-next-user"(context) {
    const { page, admin } = context;
    await setUp(context);
    await signInAnn(page, "app");
    await page.evaluate(() => now.upload(`${bob.folder}planted`, "of Ann").catch(() => undefined));
    await page.waitForFunction(() => now.uploads[1]?.state === "error");
    await page.evaluate(() => {
      session.token = () => bob.token;
      now.uploads[1].retry();
    });
    await page.waitForFunction(() => isEmpty(now) && isRefused(now, "forbidden"));
    assert.equal(await admin.head(`${context.bob.folder}planted`), null);
  },
};
