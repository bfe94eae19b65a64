// The hooks for sharing and history, and a listing from the server.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { bundle, require } from "./bundle.mjs";
import { photo } from "./deployment.mjs";

const VERBS = ["read", "list", "create", "replace", "delete", "share", "grant", "history", "purge"];

/** A bucket with a trash and a file of Ann's. The page's `app` is a store of the global `user`. */
async function setUp({ page, load, adminOf, ann, name }) {
  const admin = adminOf(name);
  await admin.buckets.create(name, { trash: "1d", allow: [{ prefix: "users/{sub}/", verbs: VERBS }] });
  const { key } = await admin.put(`${ann.folder}a`, "first");
  await load("hooks-page.mjs");
  await page.evaluate(([bucket, key]) => {
    Object.assign(globalThis, { key, user: ann, app: newStore({ bucket, token: async () => user.token }) });
  }, [name, key]);
  return { admin, key };
}

export const scenarios = {
  async sharing(context) {
    const { page, ann, name } = context;
    const { admin } = await setUp(context);
    await page.evaluate(() => {
      globalThis.useSharing = () => ({
        given: useGrants(app, ann.folder),
        onFile: useGrants(app, key),
        links: useShareLinks(app, ann.folder),
        received: useReceivedGrants(app),
      });
      probe(useSharing);
    });
    const { invitation } = await page.evaluate(async () => {
      await now.links.createFolder(ann.folder);
      await now.links.revoke((await now.links.create(key)).id);
      await now.given.setRole((await now.given.create(key, { to: { user: "cat" }, role: "editor" })).id, "viewer");
      return now.given.invite(ann.folder, { role: "editor" });
    });
    await page.waitForFunction(() => now.given.grants.length === 2 && now.onFile.grants.length === 1 && now.links.links.length === 1);
    assert.equal(await page.evaluate(() => now.given.invite(bob.folder, { role: "viewer" }).catch(({ code }) => code)), "forbidden");

    await page.evaluate(() => {
      globalThis.user = bob;
      probe(useSharing, "bob");
    });
    await page.waitForFunction(() => now.given.error?.code === "forbidden" && !now.links.loading);
    assert(await page.evaluate(() => commits.every(({ given, links }) => given.grants.length + links.links.length === 0)));
    await page.evaluate((invitation) => now.received.accept(invitation), invitation);
    await page.waitForFunction(() => now.received.grants[0]?.role === "editor");
    await page.evaluate(() => {
      const [grant] = now.received.grants;
      probe(() => ({ ...useReceivedGrants(app), ...useListing(app.through(grant), grant.path) }), "through");
    });
    await page.waitForFunction(() => now.objects.length === 1 && now.grants.length === 1);
    await page.evaluate(() => now.leave(now.grants[0].id));
    await page.waitForFunction(() => now.grants.length === 0);
    await admin.grants.create(ann.folder, { to: { user: `bob-${name}` }, role: "editor" });
    await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
    await page.waitForFunction(() => now.grants.length === 1);

    await page.evaluate(() => {
      globalThis.user = ann;
      show(h(People, { store: app, folder: ann.folder }));
    });
    await page.getByText("cat: viewer").getByRole("button").click();
    await page.getByText("cat: viewer").waitFor({ state: "detached" });
  },

  async "shared-picture"(context) {
    const { page, ann, name } = context;
    const { admin } = await setUp(context);
    const file = await admin.put(`${ann.folder}a.jpg`, await photo(), { contentType: "image/jpeg" });
    const { id } = await admin.grants.create(file, { to: { user: `bob-${name}` }, role: "viewer" });
    await page.evaluate(([id, file]) => {
      globalThis.user = bob;
      probe(() => ({
        shared: usePicture(app.through(id), file, { width: 64 }),
        refused: [
          usePicture(app.through(id), key),
          usePicture(app.through(id), file, { password: "x" }),
          useSigner(app.through(id), file.key, { width: 64 }),
        ].map(({ error }) => error?.code),
      }));
    }, [id, file]);
    await page.waitForFunction(() => now.shared.src && now.refused.every(Boolean));
    const seen = await page.evaluate(async () => {
      const image = Object.assign(new Image(), { src: now.shared.src });
      await image.decode();
      return { width: image.naturalWidth, hadError: commits.some(({ shared }) => shared.error), refused: now.refused };
    });
    assert.deepEqual(seen, { width: 64, hadError: false, refused: ["forbidden", "invalid", "invalid"] });
  },

  async history(context) {
    const { page } = context;
    const { admin, key } = await setUp(context);
    await page.evaluate(() => probe(() => ({ trash: useTrash(app, ann.folder), kept: useVersions(app, key, { limit: 2 }) })));
    await page.waitForFunction(() => now.trash.complete && now.kept.versions.length === 1);
    await admin.put(key, "second");
    await page.waitForFunction(() => now.kept.versions.length === 2 && now.kept.complete);
    await page.evaluate(() => now.kept.restore(key, now.kept.versions[1].versionId));
    await page.waitForFunction(() => now.kept.versions[0].size === 5 && now.kept.versions.length === 2 && !now.kept.complete);
    await admin.delete(key);
    await page.waitForFunction(() => now.trash.entries.length === 1);
    await page.evaluate(() => now.trash.undelete(key));
    await page.waitForFunction(() => now.trash.entries.length === 0 && !now.kept.versions[0].deleteMarker);
    await page.evaluate(() => {
      globalThis.user = bob;
      return now.kept.refresh();
    });
    await page.waitForFunction(() => now.kept.versions.length === 0 && now.kept.error?.code === "forbidden");
  },

  async "initial-listing"(context) {
    const { page, ann, link, scope, react } = context;
    const { admin, key } = await setUp(context);
    await admin.put(`${ann.folder}b`, "second", { metadata: { name: "value" } });
    const initial = await admin.listPage(ann.folder);
    // A server component can pass only plain objects and dates.
    assert.deepEqual(structuredClone(initial), initial);
    const [file, json] = [join(scope.folder, "server.cjs"), JSON.stringify(initial)];
    await writeFile(file, (await bundle("server-render.mjs", { react, platform: "node" })).script);
    const html = require(file).renderDrive({ store: admin, folder: ann.folder, initial });
    assert.equal(html.match(/<li>/g).length, 2);
    await admin.delete(key);
    await page.evaluate(([html, json]) => {
      const props = { store: app, folder: ann.folder, initial: JSON.parse(json) };
      hydrate(html, h("div", null, h(Files, props), h(People, props)));
      globalThis.rows = [...document.querySelectorAll("li")];
    }, [html, json]);
    await page.waitForFunction(() => document.querySelectorAll("li").length === 1);
    assert(await page.evaluate(() => rows.includes(document.querySelector("li"))), "the server's row was never removed");

    await page.evaluate(() => show(null));
    link.disconnect();
    for (const change of ["store", "prefix", "remount", "token"]) {
      const counts = await page.evaluate(([json, change]) => {
        const [initial, options] = [JSON.parse(json), { bucket: app.bucket, token: () => user.token }];
        Object.assign(globalThis, { user: ann, initial, options, shown: newStore(options), folder: ann.folder });
        probe(() => useListing(shown, folder, { initial }), change);
        return commits.map(({ objects }) => objects.filter(({ modified }) => modified instanceof Date).length);
      }, [json, change]);
      assert.deepEqual([...new Set(counts)], [2], change);
      await page.evaluate((change) => {
        Object.assign(globalThis, { store: { shown: newStore(options) }, prefix: { folder: "users/" } }[change] ?? { user: bob });
        probe(() => useListing(shown, folder, { initial }), change === "remount" ? "next" : change);
      }, change);
      await page.waitForFunction(() => now.objects.length === 0);
      assert(change === "token" || await page.evaluate(() => commits.every(({ objects }) => objects.length === 0)), change);
    }
  },
};
