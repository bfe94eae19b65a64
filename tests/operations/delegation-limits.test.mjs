// A grant gives its recipient nothing beyond its role and its end, and a refusal names its real reason.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { bearer } from "../harness/secured-node.mjs";
import { assertFails, MIB } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { answers } from "../s3/harness/objects.mjs";
import { OK, rpc } from "../s3/harness/rpc.mjs";
import { assertServes, deploy, pageOf, release } from "../sites/sites.mjs";
import { ALL_VERBS, Drive, follow } from "./drive.mjs";

const MINUTE_MS = 60_000;
const WEEK_MS = 7 * 24 * 60 * MINUTE_MS;

test("limits of delegated access", async (t) => {
  const drive = await Drive.start(t, `allow = [{ prefix = "{sub}/", verbs = ${ALL_VERBS}, quota = "3Mi" }]`);
  await drive.fill("ann/trip/a", "bob/a");
  for (const part of [ofSigning, ofWebsites, ofUploads, ofErrorPages]) await part(t, drive);
});

async function ofSigning(t, drive) {
  const { scope, node, ann } = drive;
  const bob = new Store({ bucket: "b", endpoints: node.url, token: drive.issuer.token("bob") });
  scope.defer(() => bob.close());
  async function signForWeek(grant, folder) {
    const signer = await bob.through(grant.id).signer(folder, { expiresIn: "7d", window: "7d" });
    const cli = await node.cliOf(drive.through(grant, "bob"));
    const signed = await cli.json("sign", `b/${folder}a`, "--expires-in=7d");
    for (const url of [signed.url, `${signer.folderUrl(folder)}a`]) assert.equal(await follow(url), `${folder}a`);
    return { signer: Number(signer.expires), url: signed.expires_unix_ms };
  }

  await t.test("a viewer signs the shared folder for about an hour, and an own folder for a week", async () => {
    const grant = await ann.json("grant", "create", "b/ann/trip/", "--user=bob");
    const began = Date.now();
    const shared = await signForWeek(grant, "ann/trip/");
    assert(shared.signer <= Date.now() + 75 * MINUTE_MS, `the signer lasts until ${new Date(shared.signer)}`);
    assert(shared.url <= Date.now() + 60 * MINUTE_MS, `the URL lasts until ${new Date(shared.url)}`);
    assert(Math.min(shared.signer, shared.url) >= began + 60 * MINUTE_MS);
    const own = await signForWeek(grant, "bob/");
    assert(Math.min(own.signer, own.url) >= began + WEEK_MS);
  });

  await t.test("a viewer signs nothing past the grant's expiry", async () => {
    const grant = await ann.json("grant", "create", "b/ann/trip/", "--user=bob", "--expires-in=20min");
    const { signer, url } = await signForWeek(grant, "ann/trip/");
    // The command prints whole seconds.
    for (const expires of [signer, url]) assert.equal(expires - (expires % 1_000), Date.parse(grant.expires));
  });
}

async function ofWebsites(t, drive) {
  const { node } = drive;
  await node.cli.run("bucket", "create", "www", await node.cli.file("public_read = true"));
  const share = ["grant", "create", "www/releases/", "--user=bob"];
  const token = drive.through(await node.json(...share, "--role=editor"), "bob", "www");
  const upload = await (await node.cliOf(token)).json("sign", "www/releases/page.html", "--verbs=create");
  await deploy(node, release(1));

  await t.test("a website's bucket gets no new editor", async () => {
    assertFails(await node.cli.attempt(...share, "--role=editor"), /website/, 2);
    const { id } = await node.json(...share, "--role=viewer");
    assertFails(await node.cli.attempt("grant", "set-role", "www", id, "editor"), /website/, 2);
  });

  await t.test("an editor from before the first deploy only reads and lists", async () => {
    const { key } = (await node.list("www")).find(({ key }) => /^releases\/[\w-]+\/index\.html$/.test(key));
    assert.equal((await node.object("PUT", `www/${key}`, { token, body: "<h1>Bob</h1>" })).status, 403);
    assert.equal((await node.object("DELETE", `www/${key}`, { token })).status, 403);
    assert.equal((await fetch(upload.url, { method: "PUT", body: "<h1>Bob</h1>" })).status, 403);
    assert.equal((await node.request("GET", "/o/www?prefix=releases/", { token })).status, 200);
    await assertServes(node, "/", 200, pageOf(1));
  });
}

async function ofUploads(t, drive) {
  const { node } = drive;
  const beginUpload = (key, token) => answers(rpc(node.url, "Chunks/Write", { bucket: "b", key, upload: randomBytes(16), body: Buffer.alloc(MIB) }, bearer(token)), OK);

  for (const [owner, title, command] of [
    ["kim", "a revocation", (id) => ["grant", "revoke", "b", id]],
    ["lee", "a lower role", (id) => ["grant", "set-role", "b", id, "viewer"]],
    ["max", "the folder's delete", () => ["rm", "-r", "b/max/work/"]],
    ["ned", "the folder's rename", () => ["mv", "-r", "b/ned/work/", "b/ned/done/"]],
  ]) {
    await t.test(`${title} frees an editor's unfinished upload, and keeps the owner's`, async () => {
      const token = drive.issuer.token(owner);
      const cli = await node.cliOf(token);
      const grant = await cli.json("grant", "create", `b/${owner}/work/`, "--user=bob", "--role=editor");
      await drive.fill(`${owner}/work/a`);
      await beginUpload(`${owner}/work/of-bob`, drive.through(grant, "bob"));
      await beginUpload(`${owner}/work/own`, token);
      const put = () => node.object("PUT", `b/${owner}/large`, { token, body: Buffer.alloc(MIB) });
      assert.match((await put()).text, /quota-exceeded/);

      await cli.run(...command(grant.id));
      assert.deepEqual((await node.json("upload", "list", `b/${owner}/`)).map(({ key }) => key), [`${owner}/work/own`]);
      assert.equal((await put()).status, 200);
    });
  }
}

async function ofErrorPages(t, { node, ann }) {
  async function titleOf(url) {
    const response = await fetch(url, { headers: { accept: "text/html", "upgrade-insecure-requests": "1" } });
    return (await response.text()).match(/<title>(.*)<\/title>/)[1];
  }

  await t.test("a key's name does not choose the error page", async () => {
    const { search } = new URL((await ann.json("sign", "b/ann/trip/a")).url);
    for (const name of ["my passport has expired", "my licence was revoked", "image_sizes"]) {
      for (const query of ["", search]) assert.equal(await titleOf(`${node.url}/o/b/ann/${name}${query}`), "This link does not give access");
    }
  });

  await t.test("an expired and a revoked link say so", async () => {
    const expired = await ann.json("share", "create", "b/ann/trip/a", "--expires-in=1s");
    const revoked = await ann.json("share", "create", "b/ann/trip/a");
    await ann.run("share", "revoke", "b", revoked.id);
    await until("the link has expired", async () => (await follow(expired.url)) === 401);
    assert.equal(await titleOf(expired.url), "This link has expired");
    assert.equal(await titleOf(revoked.url), "This link was withdrawn");
  });
}
