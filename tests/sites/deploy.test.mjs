// One site on one secured node. Each subtest continues from the one before.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { symlinkSync } from "node:fs";
import { connect } from "node:http2";
import { join } from "node:path";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";

import { Cli } from "../harness/cli.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Link } from "../harness/link.mjs";
import { Scope } from "../harness/scope.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { assertFails, Server, USER_RULES } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { assertServes, beginDeploy, build, deploy, pageOf, release, scriptOf, storedReleases, visit } from "./sites.mjs";

const FILES = {
  "404.html": "missing",
  "about.html": "about",
  "docs/index.html": "docs",
  "ü #1.txt": "odd",
  "empty.css": "",
  "core.wasm": "\0asm",
  "film.mp4": randomBytes(1_500_000),
  ".well-known/security.txt": "contact",
  ".env": "secret",
};
const site = (number) => ({ ...FILES, ...release(number) });

test("a site", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope), flags: ["--s3-domains=s3.test"] });
  const serves = assertServes.bind(null, node);
  const listed = async () => (await node.json("site", "list", "www")).map(({ release, live }) => `${release}${live ? " live" : ""}`);
  assert.deepEqual((await deploy(node, site(1))).urls, [`http://www.localhost:${node.port}/`]);

  await t.test("has index pages and a 404 page, and no hidden files", async () => {
    const pages = { "/?a=b": pageOf(1), "/about": "about", "/docs/": "docs", "/%C3%BC%20%231.txt": "odd", "/empty.css": "", "/.well-known/security.txt": "contact" };
    for (const [path, text] of Object.entries(pages)) await serves(path, 200, text);
    const redirect = await serves("/docs?a=b", 302, "");
    assert.deepEqual([redirect.location, redirect["cache-control"]], ["./docs/?a=b", "no-cache"]);
    for (const path of ["/absent", "/.env", "/current", "/%00", "/%ff", `/${"a".repeat(2000)}`]) {
      assert.equal((await serves(path, 404, "missing"))["cache-control"], "no-store");
    }
    await serves("/", 200, pageOf(1), { host: "WWW.localhost." });
    await serves("/", 200, "", { method: "HEAD" });
    await serves("/about", 206, "bo", { range: "bytes=1-2", "accept-encoding": "gzip" });
  });

  await t.test("compresses text, and lets browsers keep only hashed files", async () => {
    for (const [path, type, encoding, caching] of [
      ["index.html", "text/html", "gzip", "no-cache"],
      [scriptOf(1), "text/javascript", "gzip", "public, max-age=31536000, immutable"],
      ["core.wasm", "application/wasm", "gzip", "no-cache"],
      ["film.mp4", "video/mp4", undefined, "no-cache"],
    ]) {
      const { headers, bytes } = await visit(node, `/${path}`, { "accept-encoding": "br, gzip" });
      assert.deepEqual([headers["content-type"].split(";")[0], headers["content-encoding"], headers["cache-control"]], [type, encoding, caching]);
      assert.equal(headers.vary, "accept-encoding");
      assert((encoding ? gunzipSync(bytes) : bytes).equals(Buffer.from(site(1)[path])), path);
    }
    await serves("/", 200, pageOf(1), { "accept-encoding": "gzip;q=0" });
  });

  await t.test("serves no console, API or other bucket, even with the admin key", async () => {
    await node.cli.run("bucket", "create", "other", await node.cli.file("public_read = true"));
    await node.put("other/file", "other");
    const admin = bearer(node.secrets.adminKey);
    const consoleScript = new URL((await node.request("GET", "/")).text.match(/src="(.*?\.js)"/)[1], node.url).pathname;
    for (const [path, headers] of [[consoleScript], ["/o/other/file"], ["/other/file"], ["/readyz"], ["/o/other", admin], ["/metrics", admin]]) {
      assert.equal((await visit(node, path, { ...headers, host: node.address })).status, 200, path);
      await serves(path, 404, "missing", headers);
    }
    await serves("/../../../other/file", 404, "missing");
    assert.equal((await visit(node, "/o/other/file", { ...admin, method: "PUT", body: "new" })).status, 405);
    const session = connect(node.url);
    scope.defer(() => session.destroy());
    for (const type of ["application/grpc", "application/grpc-web+proto"]) {
      for (const [host, status] of [[node.address, 200], ["www.localhost", 405]]) {
        const call = session.request({ ":method": "POST", ":authority": host, ":path": "/holdfast.v1.Cluster/Topology", "content-type": type, ...admin });
        assert.equal((await once(call.end(Buffer.alloc(5)).resume(), "response"))[0][":status"], status, type);
      }
    }
  });

  await t.test("takes only changed files, from a key for its bucket, and keeps the other ETags", async () => {
    const cached = async (path) => ({ "if-none-match": (await visit(node, path)).headers.etag });
    const [about, index] = [await cached("/about"), await cached("/")];
    const key = await node.cli.file(await node.cli.run("key", "create", "ci", "--bucket=www"));
    const link = await Link.open(scope, node.port);
    const output = await new Cli(scope, binary, link.url, ["--endpoints-only", `--token-file=${key}`]).run("site", "deploy", build(scope, site(2)), "www");
    assert.match(output, /release 2 is live: 10 files, 2 sent/);
    assert(link.up.bytes + link.down.bytes < 100_000);
    await serves("/about", 304, "", about);
    await serves("/", 200, pageOf(2), index);
    assert.equal(gunzipSync((await visit(node, "/about", { "accept-encoding": "gzip" })).bytes).toString(), "about");
  });

  await t.test("answers missing pages with the fallback, but no missing asset", async () => {
    assert.equal((await deploy(node, site(2), "--fallback=index.html")).release, 2);
    await serves("/users/ann", 200, pageOf(2));
    await serves("/users/ann.lee", 200, pageOf(2), { accept: "text/html" });
    await serves("/absent.js", 404, "missing");
    await serves("/absent.png", 404, "missing");
  });

  await t.test("rolls back, and keeps the other release for the administrator, in a sandbox", async () => {
    await node.cli.run("site", "rollback", "www");
    await serves("/", 200, pageOf(1));
    assert.deepEqual(await listed(), ["2", "1 live"]);
    const { text, headers } = await node.object("GET", `www/releases/${(await storedReleases(node))[1]}/index.html`);
    assert.equal(text, pageOf(2));
    assert.match(headers.get("content-security-policy"), /sandbox/);
  });

  await t.test("prunes the release that was live longest ago", async () => {
    await deploy(node, site(3), "--keep=2");
    assert.deepEqual(await listed(), ["3 live", "1"]);
    assert.equal((await storedReleases(node)).length, 2);
    await serves(`/${scriptOf(1)}`, 200, "// 1");
    await serves(`/${scriptOf(2)}`, 404, "missing");
    assert(FILES["film.mp4"].equals((await visit(node, "/film.mp4")).bytes));
  });

  await t.test("stays as it is after a dry run or bad input", async (t) => {
    const good = build(scope, release(4));
    const linking = (target) => {
      const folder = build(scope, release(4));
      symlinkSync(target, join(folder, "link"));
      return folder;
    };
    await node.cli.run("bucket", "create", "users", await node.cli.file(USER_RULES));
    await node.cli.run("bucket", "create", "private");
    await node.put("private/file", "private");
    const state = async () => [await node.list("www"), await node.json("bucket", "list"), (await visit(node, "/")).text];
    const before = await state();
    assert.match(await node.cli.run("site", "deploy", good, "www", "--dry-run", "--domain=new.test"), /would publish index.html.*would remove about.html/s);
    for (const [pattern, ...args] of [
      [/has no index\.html/, build(scope, { "a.html": "a" }), "www"],
      [/has no app\.html/, good, "www", "--fallback=app.html"],
      [/No such file/, "absent", "www"],
      [/leaves the directory/, linking(join(good, "index.html")), "www"],
      [/leaves the directory/, linking(good), "www"],
      [/loop/, linking("."), "www"],
      [/No such file/, linking("absent"), "www"],
      [/website of bucket www/, good, "second", "--domain=WWW.localhost"],
      [/s3-domains/, good, "www", "--domain=www.s3.test"],
      ...["localhost", "127.0.0.1", "https://a.test", "*.a.test"].map((name) => [/domains such as/, good, "www", `--domain=${name}`]),
      [/cannot let users write/, good, "users"],
      [/private objects/, good, "private"],
      [/--keep/, good, "www", "--keep=1"],
    ]) {
      await t.test(pattern.source, async () => assertFails(await node.cli.attempt("site", "deploy", ...args), pattern, 2));
    }
    assertFails(await node.cli.attempt("site", "rollback", "www", "2"), /no such earlier release/, 3);
    assert.deepEqual(await state(), before);
  });

  await t.test("publishes only the later of two overlapping deploys", async (t) => {
    const { program, link } = await beginDeploy(node, { ...release(4), "app.html": "app" }, "--fallback=app.html");
    await t.test("and keeps its fallback meanwhile", () => serves("/route", 200, pageOf(3)));
    await deploy(node, release(5));
    link.up.bitsPerSecond = 1e9;
    await program.exited;
    assertFails(program, /another deploy/, 4);
    await serves("/", 200, pageOf(5));
    assert.equal((await storedReleases(node)).length, 3);
  });

  await t.test("leaves nothing of a deploy that does not fit, and lets --keep make room", async () => {
    const [config, before] = [(await node.json("bucket", "list")).find(({ name }) => name === "www").config, await storedReleases(node)];
    await node.cli.run("bucket", "set", "www", await node.cli.file(`quota = "4Mi"\n${config}`));
    const files = { ...release(6), "film.mp4": FILES["film.mp4"] };
    assert.match((await node.cli.attempt("site", "deploy", build(scope, files), "www")).stderr, /lower --keep/);
    assert.deepEqual(await storedReleases(node), before);
    await deploy(node, files, "--keep=2");
  });

  await t.test("refuses a rollback to deleted files", async () => {
    await node.cli.run("rm", `www/releases/${(await storedReleases(node))[0]}/index.html`);
    assertFails(await node.cli.attempt("site", "rollback", "www"), /were deleted/, 3);
    await serves("/", 200, pageOf(6));
  });

  await t.test("is deployed into a bucket whose [[public]] tables say what is public, and keeps them", async () => {
    const { config } = (await node.json("bucket", "list")).find(({ name }) => name === "www");
    const tables = "[[public]]\nallow = ['read']\nkeys = ['*']\n[[public]]\ndeny = ['read']\nkeys = ['*/draft.html']";
    await node.cli.run("bucket", "set", "www", await node.cli.file(`${config.replace(/^public_read.*$/m, "")}\n${tables}`));
    await deploy(node, { ...release(7), "draft.html": "secret" });
    await serves("/", 200, pageOf(7));
    assert.notEqual((await visit(node, "/draft.html")).status, 200);
  });
});
