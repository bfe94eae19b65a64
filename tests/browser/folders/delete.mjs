// Deleting a folder ends its sharing first, whoever made it.

import assert from "node:assert/strict";

import { unshare } from "../../../client-wasm/js/dist/folders.js";
import { EDITOR, fill, idsOf, keysOf, NONE_ENDED, sharingOf, textAt, textOf, VIEWER } from "./fixtures.mjs";

/** A `fetch` that answers the Folders service with `init`. */
const answeringFolders = (init) => async (url, request) => (url.includes(".Folders/") ? new Response(null, init) : fetch(url, request));
const PERMISSION_DENIED = { headers: { "content-type": "application/grpc-web+proto", "grpc-status": "7" } };

export const scenarios = {
  async "delete-as-editor"({ admin, ann, userOf, configure }) {
    await configure({}, { prefix: "{sub}/" });
    await fill(ann, "ann/a/sub/1", "ann/a/2");
    const outer = await ann.grants.create("ann/a/", EDITOR);
    const editor = userOf("bob").through(outer);
    const eve = userOf("eve").through(await ann.grants.create("ann/a/sub/", { ...VIEWER, to: { user: "eve" } }));
    await ann.grants.invite("ann/a/sub/", { role: "viewer" });
    const urls = [`${(await admin.shares.createFolder("ann/a/sub/")).url}1`, (await ann.shares.create("ann/a/sub/1")).url];
    await assert.rejects(eve.deletePrefix("ann/a/sub/"), { code: "forbidden" });
    assert.deepEqual(await unshare(editor, "ann/a/", { dryRun: true }), { ...NONE_ENDED, endedGrants: [outer], endedHidden: 4, kept: 0 });

    assert.equal(await editor.deletePrefix("ann/a/sub/"), 1);
    await fill(ann, "ann/a/sub/1");
    assert.deepEqual(await Promise.all([textOf(eve, "ann/a/sub/1"), ...urls.map(textAt)]), ["forbidden", 401, 401]);
    assert.deepEqual(await sharingOf(admin), [outer]);
    assert.deepEqual(await unshare(editor, "ann/a/"), { ...NONE_ENDED, kept: 1 });
    assert.equal(await editor.deletePrefix("ann/a/"), 2);
    assert.equal(await userOf("bob").through(await ann.grants.create("ann/empty/", EDITOR)).deletePrefix("ann/empty/"), 0);
    assert.deepEqual(await sharingOf(admin), []);
  },

  async "delete-options"({ admin, ann, userOf }) {
    await fill(ann, "a/1");
    const grant = await userOf("cat").grants.create("a/", VIEWER);
    const link = await userOf("cat").shares.createFolder("a/");
    await assert.rejects(ann.deletePrefix(""), { code: "invalid" });
    await assert.rejects(unshare(ann, ""), { code: "invalid" });
    await assert.rejects(unshare(ann, "a/", { dry_run: true }), { code: "invalid" });
    for (const options of [{ dryRun: true }, { keepGrants: true }]) assert.equal(await ann.deletePrefix("a/", options), 1);
    for (const dryRun of [true, false]) {
      assert.deepEqual(await unshare(ann, "a/", { dryRun }), { endedGrants: [grant], endedLinks: [{ ...link, url: "" }], endedHidden: 0, kept: 0 });
    }
    assert.deepEqual(await sharingOf(admin), []);
  },

  async "delete-interrupted"({ admin, ann }) {
    const keys = Array.from({ length: 120 }, (_, at) => `a/${at}/`);
    await fill(ann, "a/1");
    const links = await Promise.all(keys.map((key) => admin.shares.createFolder(key)));
    assert.deepEqual(idsOf((await unshare(ann, "a/", { dryRun: true })).endedLinks), idsOf(links));
    ann.deleteMany = () => Promise.reject(new Error("died"));
    await assert.rejects(ann.deletePrefix("a/"), { message: "died" });
    assert.deepEqual([await keysOf(admin), await sharingOf(admin)], [["a/1"], []]);
  },

  async "delete-on-old-nodes"({ admin, ann, userOf }) {
    await fill(ann, "a/1");
    await ann.grants.create("a/", VIEWER);
    await userOf("cat").shares.create("a/1");
    for (const refusal of [{ status: 403 }, PERMISSION_DENIED]) {
      await assert.rejects(userOf("ann", { fetch: answeringFolders(refusal) }).deletePrefix("a/"), { code: "invalid" });
    }
    const onOldNodes = userOf("ann", { fetch: (url, request) => fetch(url.replace(".Folders/", ".Unknown/"), request) });
    assert.equal((await unshare(onOldNodes, "a/", { dryRun: true })).endedLinks.length, 1);
    assert.equal((await sharingOf(admin)).length, 2);
    assert.equal(await onOldNodes.deletePrefix("a/"), 1);
    assert.deepEqual(await sharingOf(admin), []);
  },
};
