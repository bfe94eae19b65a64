// Deleting a folder ends its sharing first, whoever made it.

import assert from "node:assert/strict";

import { renamePrefix, unshare } from "../../../client-wasm/js/dist/folders.js";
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

  async "delete-as-editor-stopped"({ admin, ann, userOf, configure }) {
    await configure({ trash: "1d" }, { prefix: "{sub}/" });
    // More files than one listing of a row shows.
    await fill(ann, ...Array.from({ length: 70 }, (_, at) => `ann/a/${10 + at}`));
    const grant = await ann.grants.create("ann/a/", EDITOR);
    const editor = userOf("bob").through(grant);
    assert.equal((await unshare(editor, "ann/a/")).kept, 1);
    assert.equal(await textOf(editor, "ann/a/10"), "forbidden");
    await assert.rejects(editor.put("ann/a/new", ""), { code: "forbidden" });
    await assert.rejects(ann.grants.setRole(grant.id, "editor"), { code: "not-found" });
    const [{ expires }] = await ann.grants.list("ann/a/");
    assert(expires - Date.now() <= 3_600_000);

    const onProgress = ({ deleted }) => assert(deleted < 70, "died");
    await assert.rejects(editor.deletePrefix("ann/a/", { onProgress }), { message: "died" });
    await fill(ann, "ann/a/secret");
    await Promise.all(Array.from({ length: 70 }, (_, at) => admin.trash.undelete(`ann/a/${10 + at}`)));
    await assert.rejects(editor.listPage("ann/a/"), { code: "forbidden", message: /ended with its folder/ });
    await assert.rejects(editor.delete("ann/a/secret"), { code: "forbidden" });
    assert.deepEqual(idsOf((await renamePrefix(ann, "ann/a/", "ann/b/")).endedGrants), [grant.id]);
  },

  async "delete-as-editor-beside-a-save"({ admin, ann, userOf, configure }) {
    await configure({}, { prefix: "{sub}/" });
    await fill(ann, ...Array.from({ length: 230 }, (_, at) => `ann/a/${100 + at}`));
    const editor = userOf("bob").through(await ann.grants.create("ann/a/", EDITOR));
    const deleteMany = editor.deleteMany.bind(editor);
    let saved;
    editor.deleteMany = async (...args) => {
      saved ??= ann.put("ann/a/320", "saved");
      await saved;
      return deleteMany(...args);
    };
    assert.equal(await editor.deletePrefix("ann/a/"), 230);
    assert.deepEqual(await sharingOf(admin), []);
  },

  async "delete-own-files-through-a-viewers-grant"({ admin, userOf, configure }) {
    await configure({}, { owner: true, verbs: ["create", "read", "delete"] });
    await fill(userOf("bob"), "a/1", "a/2");
    assert.equal(await userOf("bob").through(await admin.grants.create("a/", VIEWER)).deletePrefix("a/"), 2);
    assert.deepEqual([await keysOf(admin), await sharingOf(admin)], [[], []]);
  },

  async "delete-beside-an-empty-shared-folder"({ admin, ann, userOf, configure }) {
    await configure({}, { verbs: ["read", "list"] }, { owner: true, verbs: ["create", "replace", "delete"] });
    await fill(ann, "a/1");
    const grant = await admin.grants.create("a/drop/", VIEWER);
    for (const prefix of ["a/", "a/drop/"]) assert.deepEqual(await unshare(userOf("cat"), prefix), { ...NONE_ENDED, kept: 1 });
    await assert.rejects(renamePrefix(userOf("cat"), "a/drop/", "hr/"), { code: "forbidden", message: /cannot move it/ });
    assert.deepEqual(await sharingOf(admin), [grant]);
    // Ann owns all the files around it.
    await renamePrefix(ann, "a/", "b/");
    assert.deepEqual(await sharingOf(admin), [{ ...grant, path: "b/drop/" }]);
    assert.equal(await ann.deletePrefix("b/"), 1);
    assert.deepEqual(await sharingOf(admin), []);
  },

  async "delete-options"({ admin, ann, userOf }) {
    await fill(ann, "a/1");
    const grant = await userOf("cat").grants.create("a/", VIEWER);
    const link = await userOf("cat").shares.createFolder("a/");
    await assert.rejects(ann.deletePrefix(""), { code: "invalid" });
    await assert.rejects(unshare(ann, ""), { code: "invalid" });
    await assert.rejects(unshare(ann, "a/", { dry_run: true }), { code: "invalid" });
    for (const options of [{ dry_run: true }, { keepSharing: true }]) await assert.rejects(ann.deletePrefix("a/", options), { message: /Did you mean/ });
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
