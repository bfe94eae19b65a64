// The package's side of grants, folder links and `find`: what it sends and decodes, and what its views share.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { Admin } from "../../../client-wasm/js/dist/admin.js";
import { openPage, statusOf } from "./deployment.mjs";

const optionsOf = ({ issuer, endpoints }, user) =>
  ({ bucket: "drive", endpoints, token: issuer.token(user, { email: `${user}@example.com`, email_verified: true, teams: [`${user}'s`] }) });
const storesOf = (cluster, ...users) => users.map((user) => cluster.store(user, optionsOf(cluster, user)));

export async function grantCalls({ cluster }) {
  const [[ann, bob], folder] = [storesOf(cluster, "ann", "bob"), "users/ann/trip/"];
  const team = { claim: "teams", value: "bob's" };
  const { expires, ...who } = await bob.whoami();
  assert.deepEqual(who, { kind: "user", owner: "user:default:bob", issuer: "default", user: "bob", email: "bob@example.com", groups: [team], enforced: true });
  assert(expires > new Date());

  const file = await ann.put(`${folder}a`, "a");
  for (const [to, role] of [[{ user: "bob" }, "viewer"], [{ email: "bob@example.com" }, "editor"], [team, "viewer"]]) {
    const grant = await ann.grants.create(file, { to, role, expiresIn: "1h" });
    assert.deepEqual([grant.to, grant.role, grant.pinned, grant.expires - grant.created], [to, role, role === "viewer", 3_600_000]);
    const together = await Promise.allSettled([bob.through(grant).get(file.key), bob.get(file.key), bob.through(grant).withToken(null).get(file.key)]);
    assert.deepEqual(together.map(({ reason }) => reason?.code), [undefined, "forbidden", "unauthenticated"]);
  }
  const { invitation, id } = await ann.grants.invite(folder, { role: "editor" });
  assert.equal((await bob.grants.accept(invitation)).acceptedEmail, "bob@example.com");
  const received = [];
  for await (const grant of bob.grants.received()) received.push(grant);
  assert.deepEqual(new Set(received), new Set(await ann.grants.list(folder)));
  const admin = new Admin({ endpoints: cluster.endpoints, token: cluster.adminKey });
  assert((await admin.explain({ bucket: "drive", key: file.key, verb: "read", claims: { sub: "bob" }, grant: id })).allowed);

  for (const to of [undefined, "bob", { user: "" }, { claim: "teams" }, { user: "bob", email: "bob@example.com" }]) {
    await assert.rejects(ann.grants.create(folder, { to, role: "viewer" }), { code: "invalid", attempts: 0 });
  }
  await assert.rejects(ann.grants.invite(folder, { to: { user: "bob" }, role: "viewer" }), { code: "invalid" });
  for (const grant of [undefined, invitation, { id, bucket: "photos" }]) assert.throws(() => bob.through(grant), { code: "invalid" });

  assert.equal(await bob.through(id).deletePrefix(folder, { keepGrants: true }), 1);
  for (const options of [{ dryRun: true }, { keepGrants: true }, {}]) {
    assert.equal((await ann.grants.list(folder)).length, 4);
    await ann.deletePrefix(folder, options);
  }
  assert.deepEqual([await ann.grants.list(folder), await ann.grants.revoke(id)], [[], false]);
}

export async function grantViews(test) {
  const [[cat], folder] = [storesOf(test.cluster, "cat"), "users/cat/trip/"];
  const { id } = await cat.grants.create(folder, { to: { user: "dan" }, role: "editor" });
  const page = await openPage(test);
  await page.exposeFunction("revoke", async () => {
    await cat.grants.revoke(id);
    // A node confirms the grant for the first change after a second. An idle watch would take ten.
    await sleep(1_100);
    await cat.put(`${folder}late`, "");
  });
  const seen = await page.evaluate(async ([options, other, id, folder]) => {
    const { Store } = await import("/dist/browser.js");
    let { token } = options;
    const store = new Store({ ...options, token: () => token });
    const failure = async (updates) => {
      try {
        for (;;) await updates.next();
      } catch ({ code }) {
        return code;
      }
    };
    const closed = store.through(id);
    await closed.put(`${folder}large`, new File([new Uint8Array(8 << 20)], "large"), { onProgress: ({ loaded }) => loaded > 0 && closed.close() }).catch(() => {});
    const view = store.through(id);
    const notes = [(await view.unfinished()).length, (await store.unfinished()).length];
    token = other.token;
    const asOther = await view.listPage(folder).catch(({ code }) => code);
    token = options.token;
    const updates = view.watch(folder)[Symbol.asyncIterator]();
    await updates.next();
    const without = await store.watch(folder)[Symbol.asyncIterator]().next().catch(({ code }) => code);
    await revoke();
    return { isSame: view === store.through(id), notes, refusals: [asOther, without, await failure(updates)] };
  }, [optionsOf(test.cluster, "dan"), optionsOf(test.cluster, "eve"), id, folder]);
  assert.deepEqual(seen, { isSame: true, notes: [1, 0], refusals: Array(3).fill("forbidden") });
}

export async function folderUrls({ cluster }) {
  const [[fay], folder] = [storesOf(cluster, "fay"), "users/fay/é ???>>>/"];
  const file = await fay.put(`${folder}Beach`, "a");
  const [link, signer] = [await fay.shares.createFolder(folder, { list: true }), await fay.signer("users/fay/")];
  for (const url of [link.url, `${link.url}Beach`, `${signer.folderUrl(folder)}Beach`]) assert.equal(await statusOf(url), 200, url);
  const other = await fay.withToken(cluster.adminKey).shares.create(file);
  assert.deepEqual(new Set(await fay.shares.listAll(folder)), new Set([{ ...link, folder: true, lists: true }, { ...other, url: "" }]));
  for (const bad of ["users/fay/a", "users/fay/../"]) {
    assert.throws(() => signer.folderUrl(bad), { code: "invalid" });
    await assert.rejects(fay.shares.createFolder(bad), { code: "invalid" });
  }
  await fay.put(`${folder}other`, "");
  assert.deepEqual(await fay.find(folder, { sort: "newest", name: "bEA" }), { objects: [file], complete: true });
}
