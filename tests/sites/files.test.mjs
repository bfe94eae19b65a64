// How a site finds, types and caches its files, and what a deploy says about hidden files and domains.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { scene } from "../images/pictures.mjs";
import { assertRedirects, assertServes, build, NAVIGATION, pageOf, release, visit } from "./sites.mjs";

const HASHED = ["assets/index-BHh_Wo17.js", "_nuxt/Cxyzabcd.js", "_nuxt/entry.DlAUqK2U.css", "main-XQZKWJRT.js", "chunk-5INURTSO.js", "_next/static/a.js"];
const NAMED = ["assets/app-mainMenu.js", "item/550e8400-e29b-41d4-a716-446655440a00.txt", "_nuxt/builds/latest.json", "assets/prices-2027Q1v2.pdf", "sw.js"];
const HIDDEN = { ".nojekyll": "", ".config/a.txt": "a", ".env.local": "secret", ".git/HEAD": "secret", "sub/.env": "secret" };

test("a site's files", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node");
  const serves = assertServes.bind(null, node);
  const folder = build(scope, {
    ...release(1),
    ...Object.fromEntries([...HASHED, ...NAMED].map((path) => [path, path])),
    ...HIDDEN,
    "about.html": "about",
    "opengraph-image": await scene(8, 8).png().toBuffer(),
    "blog/twitter-image": await scene(8, 8).jpeg().toBuffer(),
    "apple-app-site-association": "{}",
    ".well-known/apple-app-site-association": "{}",
    unknown: "<script>alert(1)</script>",
  });
  async function deployWith(...flags) {
    const { status, stderr } = await node.cli.attempt("site", "deploy", folder, "www", ...flags);
    assert.equal(status, 0, stderr);
    return stderr;
  }
  const notes = await deployWith("--fallback=index.html");

  await t.test("are cached for a year only if a bundler has named them", async () => {
    for (const path of HASHED) assert.equal((await serves(`/${path}`, 200, path))["cache-control"], "public, max-age=31536000, immutable", path);
    for (const path of NAMED) assert.equal((await serves(`/${path}`, 200, path))["cache-control"], "no-cache", path);
  });

  await t.test("are found with a final slash, and a navigation to a missing script gets the fallback", async () => {
    await assertRedirects(node, "/about/?a=b", 302, "../about?a=b");
    for (const headers of [NAVIGATION, { "sec-fetch-dest": "document" }]) {
      assert.equal((await serves("/files/main.js", 200, pageOf(1), headers))["cache-control"], "no-cache");
    }
    await serves("/files/main.js", 404, "Not found.\n", { "sec-fetch-dest": "script" });
  });

  await t.test("have a type without an extension, but never that of a page", async () => {
    const types = {
      "/opengraph-image": "image/png",
      "/blog/twitter-image": "image/jpeg",
      "/apple-app-site-association": "application/json",
      "/.well-known/apple-app-site-association": "application/json",
      "/unknown": "application/octet-stream",
    };
    for (const [path, type] of Object.entries(types)) {
      for (const method of ["GET", "HEAD"]) assert.equal((await visit(node, path, { method })).headers["content-type"], type, `${method} ${path}`);
    }
  });

  await t.test("include hidden ones with --include-hidden, but never .git or .env", async () => {
    assert.match(notes, /\.nojekyll.* not published without --include-hidden/);
    await serves("/.nojekyll", 404, "Not found.\n");
    assert.match(await deployWith("--include-hidden"), /\.env\.local.* may hold secrets/);
    await serves("/.nojekyll", 200, "");
    await serves("/.config/a.txt", 200, "a");
    assert.deepEqual((await node.list("www")).filter(({ key }) => /\/\.(env|git)/.test(key)), []);
  });

  await t.test("move to a second --domain, with a warning that says how to keep the first", async () => {
    const warning = /warning: this deploy removes the domain www\.localhost.* --domain (\S+)/;
    const preview = await deployWith("--domain=new.test", "--dry-run");
    assert.doesNotMatch(await deployWith(`--domain=${preview.match(warning)[1]}`), /warning/);
    for (const host of ["www.localhost", "new.test"]) await serves("/about", 200, "about", { host });
    assert.match(await deployWith("--domain=new.test"), warning);
    assert.notEqual((await visit(node, "/about")).text, "about");
  });

  await t.test("are not deployed into an empty bucket whose users may read their own files", async () => {
    await node.cli.run("bucket", "create", "inbox", await node.cli.file('[[allow]]\nprefix = "users/{sub}/"\nverbs = ["read"]'));
    const before = await node.json("bucket", "list");
    assertFails(await node.cli.attempt("site", "deploy", folder, "inbox"), /has rules for signed-in users/, 2);
    assert.deepEqual(await node.json("bucket", "list"), before);
    assert.deepEqual(await node.list("inbox"), []);
  });
});
