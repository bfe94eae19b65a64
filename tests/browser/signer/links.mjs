// Signed links, share links, public pictures and issuers, through the package.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { Admin } from "../../../client-wasm/js/dist/admin.js";
import { Issuer } from "../../harness/issuer.mjs";
import { assertRefused, edited, photo, pictureAt, statusOf } from "./deployment.mjs";

export async function signedLinks({ cluster }) {
  const store = cluster.store("eve", { publicUrl: `${cluster.endpoints[2]}/` });
  const { key, version } = await store.put("users/eve/a.jpg", await photo());
  const [pinned, small] = [await store.signedUrl(key, { version, expiresIn: "15m" }), await store.signedUrl(key, { width: 77, format: "png" })];
  assert(pinned.startsWith(`${cluster.endpoints[2]}/o/photos/${key}?`));
  assert.deepEqual([await pictureAt(pinned), await pictureAt(small)], ["jpeg 320x240", "png 77x58"]);
  await assertRefused(edited(small, { width: 200 }));

  const later = await store.put(key, "the later content");
  for (const url of [pinned, edited(pinned, { version: null }), edited(pinned, { version: later.version })]) {
    assert([401, 403, 404].includes(await statusOf(url)), `${url} gave the later content`);
  }
}

/** Two nodes that work on one request at the same time would each make a link. */
export async function slowCreationIsNotHedged({ cluster }) {
  const key = "users/hal/a.txt";
  await cluster.store("hal").put(key, "text");
  const creations = {
    file: (shares) => shares.create(key),
    folder: (shares) => shares.createFolder("users/hal/"),
    resized: (shares) => shares.createFolder("users/hal/", { width: 80 }),
  };
  for (const [kind, create] of Object.entries(creations)) {
    let requests = 0;
    let requestsInFirstSecond;
    const delayFirstCreation = async (url, init) => {
      if (String(url).includes(".Shares/Create") && ++requests === 1) {
        await sleep(1_000);
        requestsInFirstSecond = requests;
      }
      return fetch(url, init);
    };
    await create(cluster.store("hal", { fetch: delayFirstCreation }).shares);
    assert.equal(requestsInFirstSecond, 1, kind);
  }
}

export async function shareLinks({ cluster }) {
  // With one address nothing is hedged, so `revoke` is answered by the request that revoked.
  const store = cluster.store("fay", { endpoints: cluster.endpoints[0], endpointsOnly: true });
  const { key, version } = await store.put("users/fay/a b.txt", "first");
  await store.put("users/fay/other.txt", "other");
  const lasting = await store.shares.create(key);
  const pinned = await store.shares.create(key, { version, expiresIn: "7d" });
  const other = await store.shares.create("users/fay/other.txt");
  assert.deepEqual([lasting.key, lasting.version, lasting.expires, lasting.creator], [key, undefined, null, "user:default:fay"]);
  assert.deepEqual([pinned.version, Math.round((pinned.expires - pinned.created) / 3_600_000)], [version, 168]);
  const byId = (links) => links.toSorted((a, b) => a.id.localeCompare(b.id));
  assert.deepEqual(byId(await store.shares.list()), byId([lasting, pinned, other]));
  assert.deepEqual(await store.shares.list("users/fay/o"), [other]);
  assert.deepEqual(await cluster.store("gus").shares.list(), []);

  assert.equal(await (await fetch(pinned.url)).text(), "first");
  await store.put(key, "second");
  assert.deepEqual([await (await fetch(lasting.url)).text(), await statusOf(pinned.url)], ["second", 404]);
  assert.equal(await store.shares.revoke(lasting.id), true);
  assert.notEqual(await statusOf(lasting.url), 200);
  assert.deepEqual([await store.shares.revoke(lasting.id), await statusOf(other.url)], [false, 200]);
  await assert.rejects(store.shares.create("users/fay/missing"), { code: "not-found" });
  await assert.rejects(cluster.store("gus").shares.create(key), { code: "forbidden" });
}

export async function publicPictures({ cluster }) {
  const object = await cluster.store("", { bucket: "public", token: cluster.adminKey }).put("a.jpg", await photo());
  const store = cluster.store("", { bucket: "public", token: undefined });
  assert.equal(await pictureAt(await store.url("a.jpg", { width: 60, height: 30 })), "jpeg 60x30");
  assert.equal(await statusOf(await store.url("a.jpg", { width: 200 })), 403);
  const [url, size] = (await store.srcset(object, [100])).split(" ");
  assert.deepEqual([await pictureAt(url), size], ["jpeg 100x75", "100w"]);
  const signer = await store.signer("");
  assert.equal(signer.url(object, { width: 100 }), `${cluster.endpoints[0]}/o/public/a.jpg?version=${object.version}&width=100`);
}

export async function issuers({ cluster }) {
  const [admin, issuer] = [new Admin({ endpoints: cluster.endpoints, token: cluster.adminKey }), new Issuer()];
  const settings = { name: "second", url: "https://second.test", audience: "app" };
  const list = () => cluster.store("", { token: issuer.token("ann", { iss: settings.url }) }).listPage("users/ann/");
  await admin.setIssuer({ ...settings, secret: issuer.secret });
  const listed = await admin.listIssuers();
  assert.deepEqual(listed.map(({ name, hasSecret }) => `${name} ${hasSecret}`).sort(), ["default true", "second true"]);
  assert(JSON.stringify(listed).includes(settings.url) && !JSON.stringify(listed).includes(issuer.secret));
  // The token is accepted, but no rule names this issuer.
  await assert.rejects(list(), { code: "forbidden" });
  await admin.deleteIssuer("second");
  await assert.rejects(list(), { code: "unauthenticated" });
  await assert.rejects(admin.setIssuer({ ...settings, jwks_url: "https://second.test/keys" }), { code: "invalid", message: /jwks_url/ });
}
