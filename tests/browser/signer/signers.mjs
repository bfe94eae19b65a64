// A signer's URLs: cached across reloads, bound to what was signed, and renewed only for their user.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { snippets } from "../../docs/markdown.mjs";
import { until } from "../../harness/wait.mjs";
import { assertRefused, edited, openPage, photo, pictureAt, startBalancer, statusOf } from "./deployment.mjs";

const HOUR_MS = 3_600_000;

export async function thumbnails(test, count = 12) {
  const { scope, cluster, note } = test;
  const items = await Promise.all(Array.from({ length: count }, async (_, at) => ({ key: `users/ann/${at} é.jpg`, body: await photo(at) })));
  assert((await cluster.store("ann").putMany(items)).every(({ ok }) => ok));
  const [balancer, page] = await Promise.all([startBalancer(scope, cluster.endpoints), openPage(test)]);
  // Each visit has a new token, and knows only one node.
  const visit = (tab, at) =>
    tab.evaluate(showThumbnails, {
      bucket: "photos", endpoints: cluster.endpoints[at], endpointsOnly: true, publicUrl: balancer.url, token: cluster.issuer.token("ann", { jti: `${at}` }),
    });

  // The URLs change once a day, an hour before they expire.
  const unchangedMs = (await cluster.store("ann").signer("users/ann/")).expires - HOUR_MS - Date.now();
  if (unchangedMs < 90_000) await sleep(unchangedMs + 1_000);

  const first = await visit(page, 0);
  assert.deepEqual([new Set(first.urls).size, first.widths], [count, [100]]);
  assert.equal(new Set(balancer.requests.splice(0)).size, count);
  await page.reload();
  assert.deepEqual(await visit(page, 1), first);
  const tab = await page.context().newPage();
  await tab.goto(page.url());
  assert.deepEqual(await visit(tab, 2), first);
  assert.deepEqual(balancer.requests, []);
  note(`${count} pictures were fetched once; a reload and a new tab, through other nodes, fetched none`);
}

async function showThumbnails(options) {
  const { Store } = await import("/dist/browser.js");
  const store = new Store(options);
  const signer = await store.signer("users/ann/");
  const images = [];
  for await (const object of store.list("users/ann/")) {
    images.push(Object.assign(new Image(), { src: signer.url(object, { width: 100, format: "auto" }) }));
  }
  document.body.append(...images);
  await Promise.all(images.map((image) => image.decode()));
  return { urls: images.map(({ src }) => src), widths: [...new Set(images.map(({ naturalWidth }) => naturalWidth))] };
}

export async function manual(test) {
  await test.cluster.store("lea").put("users/lea/a.jpg", await photo());
  const [snippet] = snippets("docs/javascript.md", "Signers", ["js"]);
  const page = await openPage(test);
  const shown = await page.evaluate(`(async () => {
    const store = new (await import("/dist/browser.js")).Store(${JSON.stringify(test.cluster.optionsOf("lea"))});
    ${snippet.replaceAll("users/ann/", "users/lea/")}
    const [image] = document.images;
    await image.decode();
    return [image.naturalWidth, image.naturalHeight, new URL(image.currentSrc).searchParams.get("format")];
  })()`);
  assert.deepEqual(shown, [200, 200, "auto"]);
}

export async function editedUrls({ cluster }) {
  const store = cluster.store("bob");
  const object = await store.put("users/bob/a +%#?&, 猫.jpg", await photo());
  await store.put("users/bob/b.jpg", await photo());
  const signer = await store.signer("users/bob/");
  const url = signer.url(object, { width: 77, height: 33, fit: "cover", quality: 50, format: "png" });
  for (const node of cluster.endpoints) assert.equal(await pictureAt(url.replace(cluster.endpoints[0], node)), "png 77x33");
  assert.equal(await statusOf(edited(url, { download: "a.png" })), 200);

  const token = new URL(url).searchParams.get("token");
  const edits = [
    { width: 78 }, { height: 34 }, { fit: "contain" }, { quality: 51 }, { format: "jpeg" }, { version: null }, { format: null }, { token: null },
    { token: token.slice(0, -1) + (token.endsWith("0") ? "1" : "0") }, { token: token.slice(0, token.lastIndexOf(".")) },
  ];
  for (const edit of edits) await assertRefused(edited(url, edit));
  const plain = signer.url(object.key);
  assert.equal(await pictureAt(plain), "jpeg 320x240");
  await assertRefused(edited(plain, { width: 200 }));
  await assertRefused(`${cluster.endpoints[0]}/o/photos/users/bob/b.jpg${new URL(plain).search}`);
  await assertRefused(plain, { method: "DELETE" });

  const candidates = signer.srcset(object, [40, 80], { width: 2, height: 1 }).split(", ").map((candidate) => candidate.split(" "));
  const shown = await Promise.all(candidates.map(async ([each, size]) => `${size} ${await pictureAt(each, { headers: { accept: "image/webp" } })}`));
  assert.deepEqual(shown, ["40w webp 40x20", "80w webp 80x40"]);

  assert.throws(() => signer.url("users/ann/a.jpg"), { code: "invalid", message: /outside the signer's prefix "users\/bob\/"/ });
  assert.throws(() => signer.url("users/bob/../ann/a.jpg"), { code: "invalid" });
  await assert.rejects(store.signer("users/"), { code: "forbidden" });
}

export async function renewal({ cluster }) {
  let user = "cat";
  const signedFor = [];
  const tokens = { cat: cluster.issuer.token("cat"), dan: cluster.issuer.token("dan") };
  const spy = (url, init) => {
    if (url.endsWith("/CreateSigner")) signedFor.push(new Headers(init.headers).get("authorization"));
    return fetch(url, init);
  };
  const store = cluster.store("cat", { token: () => tokens[user], fetch: spy });
  const object = await store.put("users/cat/a.txt", "meow");
  const signer = await store.signer("users/cat/", { expiresIn: "1h", window: "1s" });
  const [urls, expires] = [[signer.url(object)], signer.expires];
  signer.subscribe(() => urls.push(signer.url(object)));
  await until("it has renewed twice", () => urls.length >= 3);
  assert.equal(new Set(urls).size, urls.length);
  assert(signer.expires > expires);
  for (const url of [...urls]) assert.equal(await statusOf(url), 200);

  user = "dan";
  await until("it has noticed the other user", () => signer.error?.code === "user-changed");
  user = "cat";
  await assert.rejects(signer.renew(), { code: "user-changed" });
  assert.deepEqual([...new Set(signedFor)], [`Bearer ${tokens.cat}`]);

  const brief = await store.signer("users/cat/", { expiresIn: "1s", window: "1s" });
  brief.subscribe(() => undefined);
  await store.close();
  const [last, calls] = [brief.url(object), signedFor.length];
  await until("its URL has expired", async () => (await statusOf(last)) !== 200);
  assert.deepEqual([brief.url(object), signedFor.length], [last, calls]);
  await assert.rejects(brief.renew(), { code: "closed" });
}
