// A rename never loses a file, and never lets a grant open more or last longer.

import assert from "node:assert/strict";
import { mock } from "node:test";

import { renamePrefix } from "../../../client-wasm/js/dist/folders.js";

const VIEWER = { to: { user: "bob" }, role: "viewer" };
const objectsOf = async (store, prefix = "") => (await store.listPage(prefix)).objects;
const keysOf = async (store) => (await objectsOf(store)).map(({ key }) => key);
const fill = (store, ...keys) => Promise.all(keys.map((key) => store.put(key, key, { metadata: { key } })));

/** Passes each of the store's changes to `around(name, perform)`. */
function intercepted(store, around) {
  for (const [owner, names] of [[store, ["copy", "rename"]], [store.grants, ["create", "invite", "revoke"]], [store.shares, ["revoke"]]]) {
    for (const name of names) {
      const real = owner[name].bind(owner);
      owner[name] = (...args) => around(name, () => real(...args));
    }
  }
  return store;
}

export const scenarios = {
  /** The client dies after each number of changes, as does one that has lost the last answer. Every rename may also stop halfway. */
  async "rename-interrupted"({ admin, ann, userOf, note }) {
    for (let [round, isDone] = [0, false]; !isDone; round++) {
      const [root, from, to] = ["", "old/", "new/"].map((name) => `${round}/${name}`);
      const relative = (path) => path.slice(from.length);
      const fileOf = ({ key, hash, owner, metadata }) => JSON.stringify([relative(key), hash, owner, metadata]);
      const termsOf = ({ path, to, role, pinned }) => JSON.stringify([relative(path), to, role, pinned]);
      const files = await fill(admin, `${from}a`, `${from}b`, `${from}sub/c`);
      const grants = await Promise.all([
        ann.grants.create(`${from}sub/`, { ...VIEWER, expiresIn: "1h" }),
        ann.grants.create(files[0], VIEWER),
        ann.grants.create(files[1], { ...VIEWER, role: "editor" }),
      ]);
      await ann.shares.createFolder(from);
      const checked = async () => {
        const [objects, listed] = [await objectsOf(admin, root), (await admin.grants.list(root)).filter(({ to }) => to)];
        for (const file of files) assert(objects.map(fileOf).includes(fileOf(file)), `${file.key} is lost`);
        assert.deepEqual(new Set(listed.map(termsOf)), new Set(grants.map(termsOf)));
        for (const { path, expires } of listed) assert(path.endsWith("/") ? expires && expires <= grants[0].expires : expires === null);
        return [...objects.map(({ key }) => key), ...listed.map(({ path }) => path)];
      };

      let left = round >> 1;
      const dying = userOf("ann");
      if (round % 2 === 1) dying.rename = (...args) => (left === 0 ? ann.copy(...args).then(() => Promise.reject("died")) : ann.rename(...args));
      intercepted(dying, (_, perform) => (left-- > 0 ? perform() : Promise.reject("died")));
      isDone = await renamePrefix(dying, from, to).then(() => true, (error) => assert.equal(error, "died"));
      await checked();
      assert.equal((await renamePrefix(ann, from, to)).remaining, 0);
      assert.deepEqual((await checked()).map((path) => path.slice(0, to.length)), Array(6).fill(to));
      assert.deepEqual(await admin.shares.list(root), []);
      if (isDone) note(`${round} interruptions`);
    }
  },

  async "rename-ended-grants"({ ann, userOf }) {
    const [replaced, deleted] = await fill(ann, "a/replaced", "a/deleted", "b/deleted");
    const ended = await Promise.all([
      ann.grants.create(replaced, VIEWER),
      ann.grants.create(deleted.key, VIEWER),
      ann.grants.invite("a/", { role: "viewer" }),
      userOf("cat").grants.create("a/", VIEWER),
      ann.grants.create("a/revoked/", VIEWER),
    ]);
    await ann.put(replaced.key, "private");
    await ann.delete(deleted.key);
    const racing = intercepted(userOf("ann"), (_, perform) => ann.grants.revoke(ended.at(-1).id).then(perform));
    const { endedGrants } = await renamePrefix(racing, "a/", "b/");
    assert.deepEqual(new Set(endedGrants.map(({ id }) => id)), new Set(ended.map(({ id }) => id)));
    assert.deepEqual(await ann.grants.list(""), []);
  },

  async "rename-wrong-clock"({ ann, scope }) {
    const { expires } = await ann.grants.create("a/", { ...VIEWER, expiresIn: "1h" });
    const { now } = Date;
    mock.method(Date, "now", () => now() - 86_400_000);
    scope.defer(() => mock.reset());
    await renamePrefix(ann, "a/", "b/");
    assert((await ann.grants.list("b/"))[0].expires <= expires);
  },

  async "rename-refusals"({ ann, configure }) {
    await fill(ann, "a/1", "a/2", "clash/2", "private/3");
    await ann.grants.create("a/", VIEWER);
    const state = async () => [await objectsOf(ann), await ann.grants.list("")];
    const before = await state();
    for (const args of [["a", "b/"], ["a/", ""], ["a/", "a/"], ["a/", "a/b/"], ["a/b/", "a/"], ["a/", `${"x".repeat(1023)}/`], ["a/", "b/", { dryRun: true }], ["a/", "b/../"]]) {
      await assert.rejects(renamePrefix(ann, ...args), { code: "invalid" }, `${args}`);
    }
    await assert.rejects(renamePrefix(ann, "a/", "clash/"), { code: "condition-failed", key: "clash/2" });
    await assert.rejects(renamePrefix(ann, "a/", "private/"), { code: "condition-failed", key: "private/3" });
    await assert.rejects(renamePrefix(ann, "a/", "b/", { signal: AbortSignal.abort() }), { name: "AbortError" });
    await configure({ trash: "1d" }, { quota: 5_500 });
    await assert.rejects(renamePrefix(ann, "a/", "b/"), { code: "quota-exceeded", limit: 5_500 });
    assert.deepEqual(await state(), before);
  },

  async "rename-races"({ ann, userOf, node }) {
    await fill(ann, "a/deleted", "a/replaced", "c/1", "e/1");
    const after = (action, done) => intercepted(userOf("ann"), (_, perform) => {
      done ??= action();
      return done.then(perform);
    });
    const busy = after(() => Promise.all([ann.delete("a/deleted"), ann.put("a/replaced", "new"), ann.put("a/late", "")]));
    assert.deepEqual(await renamePrefix(busy, "a/", "b/"), { moved: 1, remaining: 1, endedGrants: [] });
    assert.equal(await (await ann.get("b/replaced")).text(), "new");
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
    await fill(ann, "ann/a/1");
    const editor = userOf("bob").through(await ann.grants.create("ann/", { ...VIEWER, role: "editor" }));
    assert.deepEqual(await renamePrefix(editor, "ann/a/", "ann/b/"), { moved: 1, remaining: 0, endedGrants: [] });
  },
};
