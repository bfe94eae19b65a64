// Moving a grant or link, or raising its role, gives nobody a right that they lacked.

import assert from "node:assert/strict";

import { renamePrefix } from "../../../client-wasm/js/dist/folders.js";
import { EDITOR, fill, idsOf, sharingOf, textAt, VIEWER } from "./fixtures.mjs";

const PNG = { contentType: "image/png" };
/** Ann may do everything. The others read all files, and change only their own. */
const COMMON = [{ claims: { sub: "ann" } }, { verbs: ["read", "list"] }, { owner: true, verbs: ["create", "replace", "delete"] }];

/** One step of `Folders.Rename` from `a/` to `b/`. */
const step = (store, cursor) => store.identity().folders({}, (part, call) => part.renameStep(call, { from: "a/", to: "b/", dryRun: false, cursor }));

export const scenarios = {
  async "rename-after-a-withdrawal"({ ann, userOf, configure }) {
    await configure({}, { prefix: "team/" }, { prefix: "common/" });
    await fill(ann, "team/a/1");
    const grant = await userOf("cat").grants.create("team/a/", VIEWER);
    const link = await userOf("cat").shares.createFolder("team/a/");
    await configure({}, { prefix: "team/", verbs: ["read", "list", "delete"] }, { prefix: "common/" });
    assert.equal(await textAt(`${link.url}1`), 403);
    assert.equal((await renamePrefix(ann, "team/a/", "common/a/")).endedHidden, 2);
    assert.equal(await textAt(`${link.url}1`), 401);
    await assert.rejects(userOf("bob").through(grant).head("common/a/1"), { code: "forbidden" });
  },

  async "rename-past-own-limits"({ admin, ann, userOf, configure }) {
    for (const [name, limit] of Object.entries({ types: ["image/png"], max_size: "1Ki", quota: "1Mi" })) {
      await configure({}, { prefix: "{sub}/", [name]: limit });
      await admin.put(`${name}/1`, "", PNG);
      const grant = await admin.grants.create(`${name}/`, EDITOR);
      const { endedGrants } = await renamePrefix(userOf("bob").through(grant), `${name}/`, `bob/${name}/`);
      assert.deepEqual(idsOf(endedGrants), [grant.id], name);
    }
    // Within the rule that covers it already, it gives Bob nothing new.
    await ann.put("ann/a/1", "", PNG);
    const grant = await admin.grants.create("ann/a/", EDITOR);
    await renamePrefix(ann, "ann/a/", "ann/b/");
    assert.deepEqual(await sharingOf(admin), [{ ...grant, path: "ann/b/" }]);
  },

  async "role-past-own-limits"({ admin, ann, userOf, configure }) {
    const { id } = await admin.grants.create("a/", VIEWER);
    await assert.rejects(userOf("bob").grants.setRole(id, "editor"), { code: "forbidden", message: /yourself/ });
    await configure({}, { types: ["image/*"] });
    await assert.rejects(ann.grants.setRole(id, "editor"), { code: "forbidden", message: /limits/ });
    const ofCat = await userOf("cat").grants.create("a/", VIEWER);
    assert.equal((await ann.grants.setRole(ofCat.id, "editor")).role, "editor");
  },

  async "rename-beside-a-refused-delete"({ ann, userOf, configure }) {
    await configure({}, ...COMMON);
    await fill(ann, "a/1", "a/2");
    const link = await ann.shares.createFolder("a/");
    let next = { cursor: "", moves: [] };
    while (next.moves.length === 0) next = await step(ann, next.cursor);
    await ann.rename("a/1", "b/1");
    await assert.rejects(userOf("bob").deletePrefix("b/"), { code: "forbidden" });
    await ann.rename("a/2", "b/2");
    await fill(ann, "a/later");
    assert.deepEqual([await textAt(`${link.url}1`), await textAt(`${link.url}later`)], ["a/1", 404]);
  },

  async "rename-of-own-files-shared-meanwhile"({ admin, userOf, configure }) {
    await configure({}, ...COMMON);
    const eve = userOf("eve");
    await fill(eve, "a/doc");
    const early = await admin.grants.create("a/", VIEWER);
    const rename = eve.rename.bind(eve);
    eve.rename = (...move) => admin.shares.create("a/doc").then(() => rename(...move));
    await assert.rejects(renamePrefix(eve, "a/", "b/"), { code: "forbidden", message: /stays at the old name/ });
    assert.deepEqual(await admin.grants.list(""), [{ ...early, path: "b/" }]);
  },

  async "cancelled-renames-decide-nothing"({ admin, userOf, configure }) {
    await configure({}, ...COMMON);
    const eve = userOf("eve");
    const cancel = (store, from, to) => {
      const dying = Object.assign(store, { rename: () => Promise.reject(new Error("died")) });
      return assert.rejects(renamePrefix(dying, from, to), { message: "died" });
    };
    await fill(eve, "a/doc");
    const grant = await admin.grants.create("a/", VIEWER);
    await cancel(userOf("ann"), "a/", "b/");
    await fill(userOf("bob"), "b/other");
    await renamePrefix(eve, "a/", "c/");
    assert.deepEqual(await sharingOf(admin), [{ ...grant, path: "c/" }]);

    await cancel(userOf("eve"), "c/", "d/");
    await fill(userOf("bob"), "c/other");
    await assert.rejects(eve.deletePrefix("c/"), { code: "forbidden" });
    assert.deepEqual(idsOf(await sharingOf(admin)), [grant.id]);
  },

  async "rename-with-replayed-steps"({ admin, ann, userOf, configure }) {
    await configure({}, ...COMMON);
    const bob = userOf("bob");
    const cursors = [(await step(bob, "")).cursor];
    while (cursors.at(-1) !== "") cursors.push((await step(bob, cursors.at(-1))).cursor);
    const [, announce, , finish] = cursors;
    await fill(ann, "a/doc");
    const link = await ann.shares.createFolder("a/");
    await ann.grants.create("a/", { ...EDITOR, to: { user: "eve" } });
    const before = await sharingOf(admin);
    await assert.rejects(step(bob, announce), { code: "forbidden" });
    // Enough files to push Ann's out of a listing of the first ones.
    await fill(bob, "b/doc", ...Array.from({ length: 64 }, (_, at) => `a/${at}`));
    await assert.rejects(step(bob, finish), { code: "forbidden" });
    assert.deepEqual([await textAt(`${link.url}doc`), await sharingOf(admin)], ["a/doc", before]);
  },
};
