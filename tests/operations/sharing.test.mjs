// Grants, folder links and search where they meet transfers, backups, logs and bad input. The simulator has their exact model.

import assert from "node:assert/strict";
import { appendFile, readdir } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { renamePrefix } from "../../client-wasm/js/dist/folders.js";
import { Store } from "../../client-wasm/js/dist/inline.js";
import { Scope } from "../harness/scope.mjs";
import { bearer, SecuredNode } from "../harness/secured-node.mjs";
import { binary } from "../harness/settings.mjs";
import { until, within } from "../harness/wait.mjs";

const RULES = `[grants]
email = { claim = "email", verified = "email_verified" }
groups = ["teams"]
[[allow]]
prefix = "{sub}/"
verbs = ["read", "list", "create", "replace", "delete", "share", "grant"]
[[allow]]
prefix = "library/"
verbs = ["read", "list", "grant"]
`;
/** A running request looks its grant up again after a second. */
const CONFIRMED_MS = 1_100;
const [FORBIDDEN, INVALID] = [{ code: "forbidden" }, { code: "invalid" }];

test("sharing", async (t) => {
  const scope = Scope.of(t);
  const node = await SecuredNode.start(scope, binary);
  await node.cli.run("bucket", "create", "b", await node.cli.file(RULES));
  const user = (sub, claims) => {
    const store = new Store({ bucket: "b", endpoints: node.url, token: node.issuer.token(sub, claims) });
    scope.defer(() => store.close());
    return store;
  };
  const [ann, bob] = [user("ann"), user("bob")];
  const share = (path, to = { user: "bob" }, role = "viewer") => ann.grants.create(path, { to, role });
  const received = async (store) => {
    const paths = [];
    for await (const { path } of store.grants.received()) paths.push(path);
    return paths;
  };
  for (const key of ["film/a", "film/<b>&.ts", "film/sub/c", "film2/a", "İzmir Straße", "Cafe\u0301", "cat", "cat.bak"]) await ann.put(`ann/${key}`, key);

  await t.test("bad input grants nothing", async () => {
    await assert.rejects(share("bob/"), FORBIDDEN);
    await assert.rejects(share("library/", { user: "bob" }, "editor"), FORBIDDEN);
    await assert.rejects(share("ann/film"), { code: "not-found" });
    await assert.rejects(share("ann/../"), INVALID);
    for (const to of [{ user: "ann" }, { email: "bob" }, { email: "a@b.c, d@e.f" }, { claim: "role", value: "x" }, { user: "x".repeat(513) }]) await assert.rejects(share("ann/", to), INVALID);
    const { invitation } = await ann.grants.invite("ann/", { role: "viewer", expiresIn: "1s" });
    await assert.rejects(bob.grants.accept(invitation.slice(0, -1)), INVALID);
    await sleep(CONFIRMED_MS);
    await assert.rejects(bob.grants.accept(invitation), { ...FORBIDDEN, message: /expired/ });
    assert.deepEqual([await ann.grants.list("ann/"), await ann.grants.list("library/"), await received(bob)], [[], [], []]);
  });

  await t.test("an address counts only if it is verified, also in a large token", async () => {
    const grant = await share("ann/film/", { email: " Kim@Example.com" });
    await share("ann/film2/", { claim: "teams", value: "299" });
    const kim = user("kim", { email: "KIM@example.com", email_verified: true, teams: Array.from({ length: 400 }, (_, at) => `${at}`) });
    assert.deepEqual((await received(kim)).sort(), ["ann/film/", "ann/film2/"]);
    assert.equal((await kim.whoami()).email, "kim@example.com");
    for (const claims of [{ email: "kim@example.com" }, { email: "kim@example.com", email_verified: false }, { email: "\u212Aim@example.com", email_verified: true }]) {
      await assert.rejects(user("eve", claims).through(grant).get("ann/film/a"), FORBIDDEN);
    }
  });

  await t.test("a signer through a file's grant opens only that file, until the revocation", async () => {
    const grant = await share("ann/cat");
    const signer = await bob.through(grant).signer("ann/cat");
    const status = async (key) => (await fetch(signer.url(key))).status;
    assert.deepEqual([await status("ann/cat"), await status("ann/cat.bak")], [200, 403]);
    const explain = async (key) => (await node.cli.attempt("explain", "read", `b/${key}`, "--user=bob", "--grant", grant.id)).stdout;
    assert.match(await explain("ann/cat"), /^allowed by the grant, which lends its creator's rule 1/);
    assert.match(await explain("ann/cat.bak"), /^denied.*the request is outside that/s);
    assert(await bob.grants.revoke(grant.id));
    assert.equal(await status("ann/cat"), 403);
    assert.match(await explain("ann/cat"), /^denied: the grant was revoked/);
  });

  await t.test("a revocation ends transfers", async () => {
    await ann.put("ann/big/film", new Uint8Array(32 << 20));
    const { id } = await share("ann/big/", { user: "bob" }, "editor");
    const headers = bearer(`hfa_b_${id}_${node.issuer.token("bob")}`);
    const download = await fetch(`${node.url}/o/b/ann/big/film`, { headers });
    assert.equal(download.status, 200);
    async function* body() {
      yield new Uint8Array(4 << 20);
      await until("the upload has begun", async () => (await ann.usage("ann/")).uploadBytes > 0);
      await ann.grants.revoke(id);
      await sleep(CONFIRMED_MS);
    }
    assert.equal((await fetch(`${node.url}/o/b/ann/big/new`, { method: "PUT", headers, body: body(), duplex: "half" })).status, 403);
    await assert.rejects(download.arrayBuffer());
    await assert.rejects(ann.get("ann/big/new"), { code: "not-found" });
    await ann.delete("ann/big/film");
  });

  await t.test("no write lands and no watch shows a file after a revocation was answered", async () => {
    await ann.put("ann/late/first", "ann's");
    const grant = await share("ann/late/", { user: "bob" }, "editor");
    const watch = bob.through(grant).watch("ann/late/")[Symbol.asyncIterator]();
    assert.equal((await watch.next()).value.objects.length, 1);
    async function* body() {
      yield new Uint8Array(1);
      // The node has to read the grant before it is revoked, and trusts that read for a second.
      await sleep(100);
      await ann.grants.revoke(grant.id);
      await ann.put("ann/late/second", "ann's");
    }
    const headers = bearer(`hfa_b_${grant.id}_${node.issuer.token("bob")}`);
    assert.equal((await fetch(`${node.url}/o/b/ann/late/second`, { method: "PUT", headers, body: body(), duplex: "half" })).status, 403);
    assert.equal((await ann.head("ann/late/second")).size, 5);
    await assert.rejects(watch.next(), FORBIDDEN);
    await ann.deletePrefix("ann/late/");
  });

  await t.test("a large put ends at once if its grant changes meanwhile", async () => {
    await ann.put("ann/before/file", "x");
    const { id } = await share("ann/before/", { user: "bob" }, "editor");
    async function* body() {
      yield new Uint8Array(4 << 20);
      await until("the upload has begun", async () => (await ann.usage("ann/")).uploadBytes > 0);
      await renamePrefix(ann, "ann/before/", "ann/after/");
      yield new Uint8Array(4 << 20);
    }
    const headers = bearer(`hfa_b_${id}_${node.issuer.token("bob")}`);
    const put = fetch(`${node.url}/o/b/ann/before/new`, { method: "PUT", headers, body: body(), duplex: "half" });
    assert.equal((await within(60_000, "the put", put)).ok, false);
    await ann.deletePrefix("ann/after/");
  });

  await t.test("a folder link opens only its folder, and stays out of the log", async () => {
    const [plain, listing] = await Promise.all([false, true].map((list) => ann.shares.createFolder("ann/film/", { list })));
    for (const url of [plain.url, (await ann.signer("ann/")).folderUrl("ann/film/")]) {
      const { pathname } = new URL(url);
      const expected = { a: 200, "sub/c": 200, "": 403, none: 404, "../film2/a": 400, "%2e%2e/cat": 400, "..%2Fcat": 400 };
      for (const [path, status] of Object.entries(expected)) assert.equal((await node.request("GET", pathname + path)).status, status, path);
      for (const method of ["PUT", "DELETE"]) assert.equal((await node.request(method, `${pathname}a`)).status, 401);
      const token = pathname.split("/")[3];
      assert.match(`${(await node.request("GET", `/o/b/ann/film2/a?token=${token}`)).status}`, /40[13]/);
      assert(!node.program.stderr.includes(token.slice(-30)));
    }
    const { files, folders } = await (await fetch(`${listing.url}?after=<c`)).json();
    assert.deepEqual([files.map(({ name }) => name), folders], [["a"], ["sub/"]]);
    const page = await fetch(listing.url, { headers: { accept: "text/html", "upgrade-insecure-requests": "1" } });
    assert.match(await page.text(), /href="\.\/%3Cb%3E%26\.ts">.*>&lt;b&gt;&amp;\.ts</);
    await node.cli.run("share", "revoke", "b", plain.url);
    assert.equal((await fetch(`${plain.url}a`)).status, 401);
    const ofDeleted = await ann.shares.createFolder("ann/big/");
    await ann.deletePrefix("ann/big/");
    assert.equal((await fetch(`${ofDeleted.url}later`)).status, 401);
  });

  await t.test("find folds case and accents' forms", async () => {
    assert.equal(JSON.parse(await node.cli.run("find", "b/ann/", "--name=CAF\u00c9", "--json")).key, "ann/Cafe\u0301");
    assert.equal((await ann.find("ann/", { name: "izmir STRASSE" })).objects.length, 1);
    await ann.put("ann/film/a", "new");
    assert.match(await node.cli.run("find", "b", "--sort=newest", "--limit=1"), /^3 {2}\S+ {2}ann\/film\/a\n$/);
  });

  await t.test("find matches words in any order, with or without accents", async () => {
    for (const key of ["Résumé.pdf", "Q3 sales.xlsx", "sales/2026-q3.csv", "Q4 sales.xlsx", "Łódź.jpg"]) await ann.put(`ann/work/${key}`, key);
    const found = async (name) => (await ann.find("ann/work/", { name })).objects.map(({ key }) => key.slice("ann/work/".length));
    assert.deepEqual(await found("resume"), ["Résumé.pdf"]);
    assert.deepEqual(await found("lodz"), ["Łódź.jpg"]);
    assert.deepEqual(await found(" sáles  q3 "), ["Q3 sales.xlsx", "sales/2026-q3.csv"]);
    assert.deepEqual(await found("sales resume"), []);
    assert.deepEqual(await found("work"), []);
    assert.equal(JSON.parse(await node.cli.run("find", "b/ann/", "--name=sales q4", "--json")).key, "ann/work/Q4 sales.xlsx");
  });

  await t.test("a restore revives grants only on request, and no invitation", async () => {
    const [grant, open] = [await share("ann/film/sub/"), await ann.grants.invite("ann/", { role: "editor" })];
    const folder = join(scope.folder, "backup");
    await node.cli.run("backup", folder);
    for (const { id } of [grant, open]) await node.cli.run("grant", "revoke", "b", id);
    const restore = async (...flags) => JSON.parse(await node.cli.run("restore", folder, "--json", ...flags)).grants.map(({ id }) => id);
    assert.deepEqual([await restore(), await restore("b/ann/film2/", "--grants"), await restore("--grants", "--dry-run")], [[], [], [grant.id]]);
    assert.deepEqual(await received(bob), []);
    assert.deepEqual([await restore("--grants"), await received(bob)], [[grant.id], [grant.path]]);
    const [generation] = await readdir(join(folder, "generations"));
    await appendFile(join(folder, "generations", generation, "grants.txt"), "x");
    assert.match((await node.cli.attempt("restore", folder, "--verify")).stderr, /grants.txt.*checksum/);
  });

  await t.test("a deleted bucket takes its grants along, and its successor gets none", async () => {
    await node.cli.run("grant", "create", "photos/users/", "--user=bob");
    const folder = join(scope.folder, "before");
    await node.cli.run("backup", folder);
    await node.cli.run("bucket", "delete", "photos");
    await node.cli.run("bucket", "create", "photos");
    assert.match((await node.cli.attempt("restore", folder, "--grants")).stderr, /photos was created anew/);
    assert.deepEqual(JSON.parse(await node.cli.run("grant", "list", "photos", "--json")), []);
  });
});
