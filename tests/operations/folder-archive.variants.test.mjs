// "Download all" at its limit, and when its link or files go away.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { MIB } from "../harness/server.mjs";
import { FolderLinks } from "./folder-links.mjs";

const FILES_MAX = 10_000;
/** A running request looks its link up again after a second. */
const CONFIRMED_MS = 1_100;
/** Together more than the sockets' buffers hold, so the node is still sending while the test waits. */
const FILMS = Object.fromEntries(["a", "b", "c", "d"].map((name) => [name, randomBytes(12 * MIB)]));

test("an archive has up to 10,000 files", async (t) => {
  const links = await FolderLinks.start(t);
  const admin = new Store({ bucket: "b", endpoints: links.node.url, token: links.node.secrets.adminKey });
  links.scope.defer(() => admin.close());
  const files = Array.from({ length: FILES_MAX }, (_, number) => ({ key: `users/ann/many/${number % 10}/${number}`, body: `${number}` }));
  await admin.putMany(files);
  const { url } = await links.share("many");
  assert.equal(Object.keys(await links.download(url)).length, FILES_MAX);

  await links.fill("many", { "one more": "" });
  const refused = await fetch(`${url}?download`);
  assert.equal(refused.status, 413);
  assert.match((await refused.json()).message, /at most 10,000 files.*subfolders/);
  assert.equal(Object.keys(await links.download(`${url}3/`)).length, FILES_MAX / 10);
});

test("during a download", async (t) => {
  const links = await FolderLinks.start(t);
  await links.fill("films", { ...FILMS, last: "last" });

  await t.test("a revocation breaks the archive off", async () => {
    const { id, url } = await links.share("films");
    const response = await fetch(`${url}?download`);
    assert.equal(response.status, 200);
    await links.ann.shares.revoke(id);
    await sleep(CONFIRMED_MS);
    await assert.rejects(response.arrayBuffer());
    assert.equal((await fetch(`${url}?download`)).status, 401);
  });

  await t.test("a file that moves before its turn fails the download", async () => {
    const response = await fetch(`${(await links.share("films")).url}?download`);
    await links.node.cli.run("mv", "b/users/ann/films/last", "b/users/ann/films/moved");
    await assert.rejects(response.arrayBuffer());
  });
});
