// A rename never loses a file, keeps the ids and URLs of its sharing, and never lets that open more.

import assert from "node:assert/strict";

import { renamePrefix } from "../../../client-wasm/js/dist/folders.js";
import { EDITOR, fill, idsOf, keysOf, NONE_ENDED, objectsOf, sharingOf, textAt, textOf, VIEWER } from "./fixtures.mjs";

/** Awaits `before(move)` ahead of each step and each move of a rename. `move` has the arguments of `store.rename`. */
function intercepted(store, before) {
  const identity = store.identity();
  const { folders } = identity;
  const rename = store.rename.bind(store);
  identity.folders = (...args) => before().then(() => folders(...args));
  store.rename = (...move) => before(move).then(() => rename(...move));
  return store;
}

/** Runs `action` once, after the node has handed out the first moves and before any is made. */
function beforeMoves(store, action) {
  let done;
  return intercepted(store, async (move) => {
    done ??= move && action();
    await done;
  });
}

/** Checks that the rename and its dry run are refused, and change nothing. */
async function assertRefused({ admin, ann }, from, to, expected) {
  const state = async () => [await objectsOf(admin), await sharingOf(admin)];
  const before = await state();
  for (const dryRun of [true, false]) await assert.rejects(renamePrefix(ann, from, to, { dryRun }), expected, `${from} to ${to}`);
  assert.deepEqual(await state(), before);
}

/** Renames a folder of three sharers with a client that dies after `calls` calls, and then again. True if it did not die. */
async function interrupt({ admin, ann, userOf }, calls, { leavesCopy }) {
  const root = `team/${calls}-${leavesCopy}/`;
  const from = `${root}old/`;
  const to = `${root}new/`;
  const cat = userOf("cat");
  const files = await fill(admin, `${from}a`, `${from}sub/b`, `${from}sub/c`);
  await fill(admin, `${to}private`);
  const folderGrant = await ann.grants.create(`${from}sub/`, { ...VIEWER, expiresIn: "1h" });
  const fileGrant = await cat.grants.create(files[0], VIEWER);
  await admin.grants.create(files[1], EDITOR);
  const { invitation } = await cat.grants.invite(`${from}sub/`, { role: "editor" });
  const folderLink = await cat.shares.createFolder(`${from}sub/`);
  const fileLink = await ann.shares.create(files[0]);
  const terms = async () => (await sharingOf(admin, root)).map(({ url: _url, path, key, ...rest }) => ({ ...rest, name: (path ?? key).slice(from.length) }));
  const termsBefore = await terms();
  const contentOf = ({ key, hash, owner, metadata }) => JSON.stringify([key.slice(from.length), hash, owner, metadata]);
  const bob = userOf("bob").through(folderGrant);
  const assertIntact = async () => {
    const contents = (await objectsOf(admin, root)).map(contentOf);
    for (const file of files) assert(contents.includes(contentOf(file)), `${file.key} is lost`);
    assert.equal(await textAt(fileLink.url), `${from}a`);
    assert.deepEqual(await terms(), termsBefore);
    for (const key of [`${to}private`, `${to}a`]) assert.equal(await textOf(bob, key), "forbidden");
  };

  let left = calls;
  const dying = intercepted(userOf("ann"), async (move) => {
    if (left-- > 0) return;
    if (move && leavesCopy) await ann.copy(...move);
    throw new Error("died");
  });
  const isDone = await renamePrefix(dying, from, to).then(() => true, ({ message }) => assert.equal(message, "died"));
  await assertIntact();
  const unmoved = await keysOf(admin, from);
  const hasSwitched = !unmoved.some((key) => key.startsWith(`${from}sub/`));
  assert.equal(await textOf(bob, `${to}sub/b`), hasSwitched ? `${from}sub/b` : "forbidden");

  assert.deepEqual(await renamePrefix(ann, from, to), { moved: unmoved.length, remaining: 0, ...NONE_ENDED });
  await assertIntact();
  assert.deepEqual([await keysOf(admin, from), await sharingOf(admin, from)], [[], []]);
  await admin.put(`${from}sub/b`, "the next folder of that name");
  assert.equal(await textOf(bob, `${from}sub/b`), "forbidden");
  assert.equal(await textAt(`${folderLink.url}b`), `${from}sub/b`);
  assert.equal(await textOf(userOf("bob").through(fileGrant), `${to}a`), `${from}a`);
  assert.equal((await userOf("dan").grants.accept(invitation)).path, `${to}sub/`);
  return isDone;
}

/** Shares `a/` with these files, and lets its rename to `b/` die after `moves` files. */
async function abandon({ ann, userOf, configure }, root, names, { moves = 1, settings = {} } = {}) {
  await configure(settings, { prefix: "{sub}/" });
  const a = `ann/${root}/a/`;
  const b = `ann/${root}/b/`;
  await fill(ann, ...names.map((name) => a + name));
  const grant = await ann.grants.create(a, VIEWER);
  const dying = beforeMoves(userOf("ann"), async () => {
    await Promise.all(names.slice(0, moves).map((name) => ann.rename(a + name, b + name)));
    throw new Error("died");
  });
  await assert.rejects(renamePrefix(dying, a, b), { message: "died" });
  return { a, b, grant, read: (key) => textOf(userOf("bob").through(grant), key) };
}

export const scenarios = {
  async "abandoned-then-name-reused"(test) {
    const { a, b, grant, read } = await abandon(test, "r", ["x"]);
    await test.ann.delete(`${b}x`);
    await fill(test.ann, `${a}x`, `${a}secret`);
    assert.equal(await read(`${a}secret`), "forbidden");
    assert.deepEqual((await renamePrefix(test.ann, a, b)).endedGrants, [grant]);
    assert.equal(await read(`${b}secret`), "forbidden");
  },

  async "abandoned-then-rest-changed"(test) {
    for (const [root, change] of Object.entries({ edited: (key) => test.ann.put(key, "edited"), deleted: (key) => test.ann.delete(key) })) {
      const { a, b, read } = await abandon(test, root, ["x", "y"]);
      await fill(test.ann, `${b}secret`);
      await change(`${a}y`);
      assert.equal(await read(`${b}secret`), "forbidden");
      await renamePrefix(test.ann, a, b);
      assert.equal(await read(`${b}x`), `${a}x`);
    }
  },

  async "abandoned-before-any-move"(test) {
    const { a, read } = await abandon(test, "r", ["x"], { moves: 0 });
    await test.ann.rename(`${a}x`, `${a}final`);
    assert.equal(await read(`${a}final`), `${a}x`);
  },

  async "abandoned-then-renamed-back"(test) {
    const { a, b, read } = await abandon(test, "r", ["x", "y"]);
    await test.ann.put(`${a}y`, "edited");
    await test.ann.put(`${b}x`, "edited");
    await assert.rejects(renamePrefix(test.ann, a, b), { code: "condition-failed", message: /back first/ });
    assert.deepEqual(await renamePrefix(test.ann, b, a), { moved: 1, remaining: 0, ...NONE_ENDED });
    assert.equal(await read(`${a}x`), "edited");
  },

  async "abandoned-then-undeleted"(test) {
    // More files than one listing of a row shows.
    const names = Array.from({ length: 65 }, (_, at) => `${10 + at}`);
    const calls = {
      back: (a, b) => renamePrefix(test.ann, b, a),
      repeated: (a, b) => assert.rejects(renamePrefix(test.ann, a, b), { code: "condition-failed", key: `${a}secret` }),
      deleted: (_, b) => test.ann.deletePrefix(b),
      onwards: (_, b) => renamePrefix(test.ann, b, "ann/onwards/c/"),
      aside: (a) => renamePrefix(test.ann, a, "ann/aside/c/"),
    };
    for (const [root, call] of Object.entries(calls)) {
      const { a, b, read } = await abandon(test, root, names, { moves: 65, settings: { trash: "1d" } });
      await fill(test.ann, `${a}secret`);
      await Promise.all(names.map((name) => test.admin.trash.undelete(a + name)));
      assert.equal(await read(`${a}secret`), "forbidden");
      await call(a, b);
      for (const folder of [a, b, `ann/${root}/c/`]) assert.equal(await read(`${folder}secret`), "forbidden", root);
    }
  },

  async "abandoned-large-then-continued"(test) {
    const names = Array.from({ length: 40 }, (_, at) => `${10 + at}`);
    for (const root of ["repeated", "undone"]) {
      const { a, b, read } = await abandon(test, root, names, { moves: 35 });
      const [from, to] = root === "repeated" ? [a, b] : [b, a];
      assert.deepEqual((await renamePrefix(test.ann, from, to)).endedGrants, []);
      assert.deepEqual([await read(`${to}10`), await read(`${to}49`)], [`${a}10`, `${a}49`]);
    }
  },

  async "stopped-large-then-edited"({ ann, userOf, configure }) {
    await configure({}, { prefix: "{sub}/", quota: "1Gi" });
    for (const root of ["repeated", "undone"]) {
      const a = `ann/${root}/a/`;
      const b = `ann/${root}/b/`;
      await fill(ann, ...Array.from({ length: 80 }, (_, at) => `${a}${10 + at}`));
      const bob = userOf("bob").through(await ann.grants.create(a, VIEWER));
      // A move that died before its delete has left a copy.
      await ann.copy(`${a}30`, `${b}30`);
      await assert.rejects(renamePrefix(ann, a, b, { onProgress: ({ moved }) => assert(moved < 40, "died") }), { message: "died" });
      await ann.put(`${a}89`, "saved");
      assert.equal(await textOf(bob, `${a}89`), "saved");
      const [from, to] = root === "repeated" ? [a, b] : [b, a];
      assert.deepEqual((await renamePrefix(ann, from, to)).endedGrants, []);
      assert.deepEqual([await textOf(bob, `${to}30`), await textOf(bob, `${to}89`), await keysOf(ann, from)], [`${a}30`, "saved", []]);
    }
  },

  async "abandoned-twice"(test) {
    const { a, b, read } = await abandon(test, "r", ["x"]);
    await fill(test.ann, `${b}new`);
    await assert.rejects(renamePrefix(beforeMoves(test.userOf("ann"), () => assert.fail("died")), b, a), { message: "died" });
    await fill(test.ann, `${a}secret`);
    assert.equal(await read(`${a}secret`), "forbidden");
    await assert.rejects(renamePrefix(test.ann, a, b), { code: "condition-failed", key: `${a}secret` });
  },

  async "abandoned-then-target-reused"(test) {
    const { a, b, read } = await abandon(test, "r", ["x", "y"]);
    await test.ann.deletePrefix(b);
    await test.ann.put(`${b}x`, `${a}x`);
    await fill(test.ann, `${b}secret`);
    await assert.rejects(renamePrefix(test.ann, a, b), { code: "condition-failed" });
    assert.deepEqual([await read(`${a}y`), await read(`${b}secret`)], [`${a}y`, "forbidden"]);
  },

  async "abandoned-delete-through-a-grant"({ ann, userOf, configure }) {
    await configure({}, { prefix: "{sub}/" });
    await fill(ann, "ann/a/x");
    const bob = userOf("bob").through(await ann.grants.create("ann/a/", EDITOR));
    await assert.rejects(bob.deletePrefix("ann/a/", { onProgress: () => assert.fail("died") }), { message: "died" });
    await fill(ann, "ann/a/x");
    assert.equal(await textOf(bob, "ann/a/x"), "forbidden");
  },

  async "rename-while-edited-and-read"({ ann, userOf }) {
    await fill(ann, "a/x");
    const link = await ann.shares.create("a/x");
    const busy = userOf("ann");
    busy.rename = async (...move) => {
      const moved = await ann.rename(...move);
      await ann.put("b/x", "edited");
      assert.equal(await textAt(link.url), 403);
      return moved;
    };
    assert.deepEqual(await renamePrefix(busy, "a/", "b/"), { moved: 1, remaining: 0, ...NONE_ENDED });
    assert.equal(await textAt(link.url), "edited");
  },

  async "rename-interrupted"(test) {
    await test.configure({}, { prefix: "team/", claims: { team: "red" } });
    let calls = 0;
    while (!await interrupt(test, calls, { leavesCopy: false })) {
      await interrupt(test, calls, { leavesCopy: true });
      calls += 1;
    }
    assert(calls >= 5, "three moves, and a step on either side");
    test.note(`${calls} points of interruption`);
  },

  async "rename-then-revoke"({ ann, userOf, configure }) {
    await configure({}, { prefix: "{sub}/" });
    await fill(ann, "ann/a/1", "ann/a/2");
    const early = await ann.grants.create("ann/a/", VIEWER);
    const late = await ann.grants.create("ann/a/", EDITOR);
    const link = await ann.shares.createFolder("ann/a/");
    await renamePrefix(beforeMoves(userOf("ann"), () => ann.grants.revoke(early.id)), "ann/a/", "ann/b/");
    const reads = () => Promise.all([...[early, late].map((grant) => textOf(userOf("bob").through(grant), "ann/b/1")), textAt(`${link.url}1`)]);
    assert.deepEqual(await reads(), ["forbidden", "ann/a/1", "ann/a/1"]);
    assert.deepEqual([await ann.grants.revoke(late.id), await ann.shares.revoke(link.id)], [true, true]);
    assert.deepEqual(await reads(), ["forbidden", "forbidden", 401]);
  },

  async "rename-ends-sharing"({ admin, ann, userOf, configure }) {
    await configure({}, { prefix: "team/" }, { prefix: "{sub}/" });
    const files = await fill(ann, "team/replaced", "team/deleted", "team/kept");
    // Cat could not have shared Ann's own folder.
    const cat = userOf("cat");
    const grants = [await ann.grants.create(files[0], VIEWER), await ann.grants.create("team/deleted", VIEWER), await cat.grants.create("team/", VIEWER)];
    const links = [await ann.shares.create("team/kept", { version: files[2].version }), await cat.shares.createFolder("team/")];
    const moving = await ann.grants.create("team/", VIEWER);
    await ann.put("team/replaced", "private");
    await ann.delete("team/deleted");
    for (const dryRun of [true, false]) {
      assert.equal((await sharingOf(admin, "team/")).length, 6);
      const result = await renamePrefix(ann, "team/", "ann/b/", { dryRun });
      assert.deepEqual([result.moved, idsOf(result.endedGrants), idsOf(result.endedLinks), result.endedHidden], [2, idsOf(grants), idsOf(links), 0]);
    }
    assert.deepEqual(await sharingOf(admin), [{ ...moving, path: "ann/b/" }]);
  },

  async "rename-refusals"(test) {
    const { ann } = test;
    const files = await fill(ann, "a/1", "a/2", "clash/2", "private/3");
    await ann.grants.create("a/", VIEWER);
    for (const [from, to] of [["a", "b/"], ["a/", ""], ["a/", "a/"], ["a/", "a/b/"], ["a/b/", "a/"], ["a/", `${"x".repeat(1023)}/`], ["a/", "b/../"]]) {
      await assertRefused(test, from, to, { code: "invalid" });
    }
    await assertRefused(test, "a/", "clash/", { code: "condition-failed", key: "clash/2", currentVersion: files[2].version });
    await assertRefused(test, "a/", "private/", { code: "condition-failed", key: "private/3" });
    await assert.rejects(renamePrefix(ann, "a/", "b/", { dryrun: true }), { code: "invalid" });
    await assert.rejects(renamePrefix(ann, "a/", "b/", { signal: AbortSignal.abort() }), { name: "AbortError" });
  },

  async "rename-refused-by-rules"(test) {
    const { admin, ann, userOf, configure } = test;
    const own = { prefix: "{sub}/a/" };
    await configure({}, own, { prefix: "{sub}/pictures/", types: ["image/*"] }, { prefix: "{sub}/closed/", verbs: ["read", "list", "grant"] });
    await ann.put("ann/a/1", "", { contentType: "image/png" });
    await ann.put("ann/a/2", "", { contentType: "text/plain" });
    const bob = userOf("bob").through(await ann.grants.create("ann/a/", VIEWER));
    await assertRefused(test, "ann/a/", "ann/pictures/", { code: "forbidden", key: /\/2$/ });
    await assertRefused(test, "ann/a/", "ann/closed/", { code: "forbidden" });
    // A pending move would take effect now, with the old folder empty and a file in the new one.
    await ann.deleteMany(["ann/a/1", "ann/a/2"]);
    for (const { key } of await fill(admin, "ann/pictures/1", "ann/closed/1")) assert.equal(await textOf(bob, key), "forbidden");
  },

  async "rename-quota-with-trash"(test) {
    const { ann, configure } = test;
    // Without `history`, the caller cannot see that there is a trash.
    const rule = { prefix: "{sub}/", verbs: ["read", "list", "create", "replace", "delete"] };
    await configure({ trash: "1d" }, { ...rule, quota: "100Ki" });
    for (let at = 0; at < 8; at++) await ann.put(`ann/a/${at}`, new Uint8Array(10_000));
    await assertRefused(test, "ann/a/", "ann/b/", { code: "quota-exceeded", limit: 102_400, used: 80_000 });
    await configure({ trash: "1d" }, { ...rule, quota: "200Ki" });
    assert.equal((await renamePrefix(ann, "ann/a/", "ann/b/")).moved, 8);
  },

  async "rename-teammates-file"(test) {
    const { ann, userOf, configure } = test;
    await configure({}, { verbs: ["read", "list"] }, { owner: true, verbs: ["create", "replace", "delete"] });
    await fill(ann, "a/1", "a/2", "a/3");
    await fill(userOf("cat"), "a/4");
    await assertRefused(test, "a/", "b/", { code: "forbidden", key: "a/4" });
    await userOf("cat").delete("a/4");
    assert.equal((await renamePrefix(ann, "a/", "b/")).moved, 3);
  },

  async "rename-progress-and-abort"({ ann }) {
    // More than the moves of one step.
    const total = 40;
    const files = await fill(ann, ...Array.from({ length: total }, (_, at) => `a/${at}`));
    const link = await ann.shares.create(files[0].key, { version: files[0].version });
    const reports = [];
    const abortedAt = (moved, from, to) => {
      const stop = new AbortController();
      const onProgress = (progress) => {
        reports.push(progress);
        if (progress.moved === moved) stop.abort();
      };
      return renamePrefix(ann, from, to, { signal: stop.signal, onProgress });
    };
    assert.deepEqual(idsOf((await abortedAt(total, "a/", "b/")).endedLinks), [link.id]);
    assert.deepEqual(reports, Array.from({ length: total + 1 }, (_, moved) => ({ moved, total })));
    await assert.rejects(abortedAt(0, "b/", "c/"), { name: "AbortError" });
    assert.deepEqual(await keysOf(ann, "c/"), []);
    await assert.rejects(abortedAt(1, "b/", "c/"), { name: "AbortError" });
    assert((await keysOf(ann, "c/")).length <= 4);
  },

  async "rename-races"({ ann, userOf, node }) {
    await fill(ann, "a/deleted", "a/replaced", "c/1", "e/1");
    const after = (action) => beforeMoves(userOf("ann"), action);
    const busy = after(() => Promise.all([ann.delete("a/deleted"), ann.put("a/replaced", "new"), ann.put("a/late", "")]));
    assert.deepEqual(await renamePrefix(busy, "a/", "b/"), { moved: 1, remaining: 1, ...NONE_ENDED });
    assert.equal(await textOf(ann, "b/replaced"), "new");
    await assert.rejects(renamePrefix(after(() => ann.put("d/1", "other")), "c/", "d/"), { code: "condition-failed" });
    await ann.copy("e/1", "f/1");
    await assert.rejects(renamePrefix(after(() => renamePrefix(ann, "f/", "e/")), "e/", "f/"), { code: "condition-failed" });
    const session = { user: "ann" };
    const app = ann.withToken(() => node.issuer.token(session.user));
    await assert.rejects(renamePrefix(app, "e/", "f/", { onProgress: () => Object.assign(session, { user: "bob" }) }), { code: "user-changed" });
    assert.deepEqual(await keysOf(ann), ["a/late", "b/replaced", "c/1", "d/1", "e/1"]);
  },

  async "rename-as-editor"({ ann, userOf, configure }) {
    await configure({}, { prefix: "{sub}/", quota: "1Mi" });
    const { key, version } = await ann.put("ann/a/1", "first");
    const editor = userOf("bob").through(await ann.grants.create("ann/", EDITOR));
    const eve = userOf("eve").through(await ann.grants.create("ann/a/", { ...VIEWER, to: { user: "eve" } }));
    await ann.shares.create(key, { version });
    assert.deepEqual(await renamePrefix(editor, "ann/a/", "ann/b/"), { moved: 1, remaining: 0, ...NONE_ENDED, endedHidden: 1 });
    assert.equal(await textOf(eve, "ann/b/1"), "first");
  },
};
