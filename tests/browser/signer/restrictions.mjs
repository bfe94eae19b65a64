// Access is never wider or longer than its giver has asked for.

import assert from "node:assert/strict";
import { mock } from "node:test";

import { Admin } from "../../../client-wasm/js/dist/admin.js";
import { signerLoader } from "../../../client-wasm/js/dist/next.js";
import { assertRefused, photo, pictureAt, statusOf } from "./deployment.mjs";

const MINUTE_MS = 60_000;
const VIEWER = { to: { user: "guest" }, role: "viewer" };

/** A user's folder with one picture, and a guest who has no rights there. */
async function setUp({ cluster, name }) {
  const owner = cluster.store(name, { bucket: "drive" });
  const folder = `users/${name}/trip/`;
  const { key } = await owner.put(`${folder}a.jpg`, await photo(), { contentType: "image/jpeg" });
  return { owner, folder, key, guest: cluster.store("guest", { bucket: "drive" }) };
}

export async function restrictingOptions(test) {
  const { owner, folder, key } = await setUp(test);
  const signer = await owner.signer(folder);
  const { id } = await owner.grants.create(folder, VIEWER);
  const warn = mock.method(console, "warn", () => {});
  test.scope.defer(() => mock.reset());
  const everywhere = [{ password: "x" }, { expiresAt: new Date() }, { expires_in: 60 }, { maxDownloads: 0 }, { allowedIps: [] }, { allowDownload: false }, { w: 9 }, { exclude: ["a"] }, { thumbnail: true }];
  everywhere.push({ timeToLive: 5 }, { days: 1 }, { accessCode: "1" }, { visibility: "private" }, { size: 400 }, { settings: { password: "x" } });
  /** Each call, with the restrictions that only other calls honour. */
  const calls = [
    [(options) => owner.shares.create(key, options), { to: VIEWER.to }],
    [(options) => owner.shares.createFolder(folder, options), { verbs: ["create"] }],
    [(options) => owner.grants.create(folder, { ...VIEWER, ...options }), { width: 9 }, { role: "editor", maxSize: 9 }, { role: "editor", readOnly: true }],
    [(options) => owner.grants.invite(folder, { role: "viewer", ...options }), { email: "guest@example.com" }],
    [(options) => owner.grants.setRole(id, "editor", options), { expiresIn: "1h" }, { maxSize: 9 }],
    [(options) => owner.signedUrl(key, options), { verbs: ["create"], contentType: "image/png" }, { verbs: ["replace"], upsert: false }],
    [(options) => owner.signer(folder, options), { width: 9 }],
    [async (options) => signer.url(key, options), { expiresIn: "1m" }],
    [async (options) => signer.srcset(key, [100], options), { expiresIn: "1m" }],
    [async (options) => signer.folderUrl(folder, options), { width: 9 }],
  ];
  for (const [call, ...own] of calls) {
    for (const options of [...everywhere, ...own]) {
      await assert.rejects(call(options), { code: "invalid", attempts: 0, message: new RegExp(`by "${Object.keys(options).at(-1)}"`) }, `${call}`);
    }
    warn.mock.resetCalls();
    await call({ label: "Trip", maxRetries: 3, password: "", expiresAt: null, oneTime: false });
    assert.equal(warn.mock.callCount(), 5, `${call}`);
  }
  // These ask for no less than they get, or give no access.
  await owner.signedUrl(key, { method: "GET", readOnly: true, contentType: "image/jpeg", access: "public", settings: { label: "Trip" } });
  await owner.url(key, { expiresIn: "1h" });
  assert.throws(() => signerLoader(signer, { expiresIn: "1m" }), /by "expiresIn"/);
  const admin = new Admin({ endpoints: test.cluster.endpoints, token: test.cluster.adminKey });
  await assert.rejects(admin.createKey({ name: "app", expiresIn: "1h" }), { code: "invalid" });
  await assert.rejects(admin.createKey({ name: "app" }, { expiresIn: "1h" }), { code: "invalid" });
}

export async function resizedFolderLink(test) {
  const { owner, folder } = await setUp(test);
  await owner.put(`${folder}notes.txt`, "private");
  const link = await owner.shares.createFolder(folder, { width: 100, format: "webp", list: true, expiresIn: "1h" });
  assert.deepEqual([link.image, link.lists, link.expires - link.created], [{ width: 100, format: "webp" }, true, 60 * MINUTE_MS]);
  assert.equal(await pictureAt(`${link.url}a.jpg`), "webp 100x75");
  await assertRefused(`${link.url}a.jpg?width=320`);
  assert.match(`${await statusOf(`${link.url}notes.txt`)}`, /^4/);
  await assert.rejects(owner.shares.createFolder(folder, { width: 0 }), { code: "invalid" });
  assert.deepEqual(await owner.shares.list(folder), [link]);
}

export async function changedRole(test) {
  const { owner, folder, key, guest } = await setUp(test);
  const grant = await owner.grants.create(folder, { ...VIEWER, role: "editor", expiresIn: "1h" });
  const view = guest.through(grant);
  await view.put(`${folder}b`, "");
  assert.deepEqual(await owner.grants.setRole(grant.id, "viewer"), { ...grant, role: "viewer" });
  await assert.rejects(view.delete(key), { code: "forbidden" });
  assert.equal((await view.head(key)).key, key);
  await assert.rejects(guest.grants.setRole(grant.id, "editor"), { code: "forbidden" });
  await assert.rejects(owner.grants.setRole(grant.id, "owner"), { code: "invalid", attempts: 0 });
  await owner.grants.setRole(grant.id, "editor");
  assert.deepEqual([await view.delete(key), await owner.grants.list(folder)], [true, [grant]]);
  await owner.grants.revoke(grant.id);
  await assert.rejects(owner.grants.setRole(grant.id, "viewer"), { code: "not-found" });
}

export async function signersThroughGrants(test) {
  const { owner, folder, key, guest } = await setUp(test);
  const grant = await owner.grants.create(folder, VIEWER);
  for (const options of [{}, { expiresIn: "7d", window: "7d" }]) {
    const signer = await guest.through(grant).signer(folder, options);
    assert(signer.expires - grant.created >= 60 * MINUTE_MS && signer.expires - Date.now() <= 75 * MINUTE_MS, `${signer.expires}`);
    assert.equal(await statusOf(`${signer.folderUrl(folder)}a.jpg`), 200);
  }
  const brief = await owner.grants.create(folder, { ...VIEWER, expiresIn: "10m" });
  assert.deepEqual((await guest.through(brief).signer(folder)).expires, brief.expires);

  const renewing = await guest.through(grant).signer(folder, { expiresIn: "7d", window: "1s" });
  const before = renewing.expires;
  await new Promise((resolve) => test.scope.defer(renewing.subscribe(resolve)));
  assert(renewing.expires > before && renewing.expires - Date.now() <= 61 * MINUTE_MS);
  assert.equal(await statusOf(renewing.url(key)), 200);
}
