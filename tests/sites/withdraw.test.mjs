// A deploy withdraws a file from every route, although its release is kept. Each subtest continues from the one before.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Cli } from "../harness/cli.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { scene } from "../images/pictures.mjs";
import { assertServes, build, deploy, pageOf, release, scriptOf, storedReleases, visit } from "./sites.mjs";

const PAY = "ann,5000\n";
const LOGO = "assets/logo.3f2a9c1b.png";
const NOT_FOUND = "Not found.\n";

test("a file that was published by mistake", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const stranger = new Cli(scope, binary, node.url);
  const statusOf = async (path, options) => (await node.request("GET", path, { token: null, ...options })).status;
  const picture = await scene(64, 48).png().toBuffer();
  await node.cli.run("bucket", "create", "www", await node.cli.file("public_read = true\nimage_sizes = [32]"));
  await deploy(node, { ...release(1), "pay.csv": PAY, "passport.png": picture, [LOGO]: picture });
  const [first] = await storedReleases(node);
  const folder = `www/releases/${first}`;

  // A file outside the releases shows that each route works.
  await node.put("www/other.png", picture);

  async function assertReleaseIsWithheld() {
    for (const root of ["/o/", "/"]) {
      assert.equal(await statusOf(`${root}www/other.png`), 200, root);
      for (const key of [folder, `${folder}.gz`].flatMap((form) => [`${form}/pay.csv`, `${form}/${scriptOf(1)}`])) {
        assert.equal(await statusOf(`${root}${key}`), root === "/" ? 403 : 401, root + key);
      }
    }
    await stranger.run("stat", "www/other.png");
    assertFails(await stranger.attempt("get", `${folder}/pay.csv`), /pay\.csv/, 6);
    // The administrator's request puts the variant into the node's cache.
    assert.equal((await node.request("GET", `/o/${folder}/passport.png?width=32`)).status, 200);
    assert.equal(await statusOf(`/o/${folder}/passport.png?width=32`), 401);
    assert.equal(await statusOf("/o/www/other.png?width=32"), 200);
  }

  await t.test("is served only at the domain while its release is live", async () => {
    await assertServes(node, "/pay.csv", 200, PAY);
    await assertReleaseIsWithheld();
  });

  await t.test("is gone from the domain, /o/, S3, gRPC and resizing after the next deploy", async () => {
    await deploy(node, release(2));
    const callers = [{}, { accept: "text/html" }, { "accept-encoding": "gzip" }, { "sec-fetch-dest": "script" }, { range: "bytes=0-2" }];
    for (const path of ["/pay.csv", "/passport.png", "/passport.png?width=32", `/releases/${first}/pay.csv`]) {
      for (const headers of callers) await assertServes(node, path, 404, NOT_FOUND, headers);
    }
    await assertReleaseIsWithheld();
    await assertServes(node, `/${scriptOf(1)}`, 200, "// 1");
    assert(picture.equals((await visit(node, `/${LOGO}`)).bytes));
  });

  await t.test("is withheld from another bucket's key, but not from the site's own", async () => {
    const other = await node.json("key", "create", "other", "--bucket=other");
    const own = await node.json("key", "create", "ci", "--bucket=www");
    assert.equal(await statusOf(`/o/${folder}/pay.csv`, { token: other.token }), 403);
    assert.equal(await statusOf(`/o/${folder}/pay.csv`, { token: own.token }), 200);
  });

  await t.test("cannot be copied or signed for with another bucket's key", async () => {
    const { token } = await node.json("key", "create", "neighbour", "--bucket=other");
    const neighbour = await node.cliOf(token);
    assertFails(await neighbour.attempt("sign", `${folder}/pay.csv`), /may not read/, 6);
    assertFails(await neighbour.attempt("cp", `${folder}/pay.csv`, "other/pay.csv"), /may not read/, 6);
    const store = new Store({ bucket: "www", endpoints: node.url, token });
    scope.defer(() => store.close());
    const signer = await store.signer("");
    assert.equal((await fetch(signer.url("other.png"))).status, 200);
    assert.equal((await fetch(signer.url(`releases/${first}/pay.csv`))).status, 403);
    assert.equal((await fetch(`${signer.folderUrl("releases/")}${first}/pay.csv`)).status, 403);
  });

  await t.test("stays stored after a dry run or a refused drop", async () => {
    const before = await node.list("www");
    assert.match(await node.cli.run("site", "drop", "www", "1", "--dry-run"), /^would delete release 1: 5 files/);
    assertFails(await node.cli.attempt("site", "drop", "www", "1", "2"), /release 2 is live/, 2);
    assertFails(await node.cli.attempt("site", "drop", "www", "1", "7"), /release 7 is not kept/, 3);
    assertFails(await stranger.attempt("site", "drop", "www", "1"), /www/, 6);
    assert.deepEqual(await node.list("www"), before);
  });

  await t.test("is deleted with its release by site drop", async () => {
    assert.deepEqual(await node.json("site", "drop", "www", "1"), { dropped: [1] });
    assert.deepEqual((await node.list("www")).filter(({ key }) => key.includes(first)), []);
    await assertServes(node, `/${scriptOf(1)}`, 404, NOT_FOUND);
    await assertServes(node, "/", 200, pageOf(2));
    assertFails(await node.cli.attempt("site", "rollback", "www", "1"), /no such earlier release/, 3);
  });

  await t.test("stays withheld when a restore or an interrupted drop has left it, until a drop repeats", async () => {
    await node.put(`${folder}/${scriptOf(1)}`, "// 1");
    assert.equal(await statusOf(`/o/${folder}/${scriptOf(1)}`), 401);
    await assertServes(node, `/${scriptOf(1)}`, 404, NOT_FOUND);
    assert.match(await node.cli.run("site", "drop", "www", "1"), /leftover files of release 1/);
  });

  await t.test("is not supplied by the bucket's root once the first release is dropped", async () => {
    await node.put("www/keys.js", "secret");
    await assertServes(node, "/keys.js", 404, NOT_FOUND);
  });

  await t.test("stays withheld when the bucket is no website any more", async () => {
    const [live] = await storedReleases(node);
    await node.cli.run("bucket", "set", "www", await node.cli.file("public_read = true"));
    assert.equal(await statusOf(`/o/www/releases/${live}/index.html`), 401);
  });
});

test("a bucket's [[public]] tables and its root's files, at the first deploy", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const table = (effect, key) => `[[public]]\n${effect} = ["read"]\nkeys = ["${key}"]\n`;
  const folder = build(scope, { ...release(1), "drafts/a.html": "draft" });

  await node.cli.run("bucket", "set", "www", await node.cli.file(table("allow", "*.jpg")));
  assertFails(await node.cli.attempt("site", "deploy", folder, "www"), /do not let visitors read index\.html/, 2);

  await node.cli.run("bucket", "set", "www", await node.cli.file(table("allow", "*") + table("deny", "drafts/*")));
  await node.put("www/pay.csv", PAY);
  const { stderr } = await node.cli.attempt("site", "deploy", folder, "www");
  assert.match(stderr, /keep visitors from 1 of the files, such as drafts\/a\.html/);
  assert.match(stderr, /such as "pay\.csv", stay public/);
  await assertServes(node, "/", 200, pageOf(1));
  assert.equal((await visit(node, "/drafts/a.html")).status, 401);
});

test("nothing publishes a withdrawn file again", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  await deploy(node, { ...release(1), "pay.csv": PAY });
  const [first] = await storedReleases(node);
  for (let number = 2; number <= 6; number++) await deploy(node, release(number), "--keep=10");
  await assertServes(node, `/${scriptOf(1)}`, 404, NOT_FOUND);

  await t.test("not the drop of a later release", async () => {
    await node.cli.run("site", "drop", "www", "4");
    await assertServes(node, `/${scriptOf(1)}`, 404, NOT_FOUND);
    await assertServes(node, `/${scriptOf(2)}`, 200, "// 2");
  });

  await t.test("but a rollback to its release does", async () => {
    await node.cli.run("site", "rollback", "www", "1");
    await node.cli.run("site", "rollback", "www", "6");
    await assertServes(node, `/${scriptOf(1)}`, 200, "// 1");
  });

  await t.test("not the removal of the list of releases", async () => {
    await node.cli.run("rm", "www/current");
    await until("the node serves the bucket's root", async () => (await visit(node, "/")).status === 404);
    await assertServes(node, `/releases/${first}/pay.csv`, 404, NOT_FOUND);
  });
});
