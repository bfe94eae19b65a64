// `_headers` and `_redirects` on one site. Each subtest continues from the one before.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { assertRedirects, assertServes, build, deploy, NAVIGATION, pageOf, release, scriptOf, storedReleases, visit } from "./sites.mjs";

const IMMUTABLE = "public, max-age=31536000, immutable";
const HEADERS = `# Every response
/*
  X-Frame-Options: DENY
  Link: </a.css>; rel=preload
  Link: </b.css>; rel=preload
/assets/*
  Cache-Control: ${IMMUTABLE}
/${scriptOf(1)}
  Cache-Control: no-cache
/embed/:id
  X-Frame-Options: SAMEORIGIN
/*.dat
  Content-Type: application/x-data
  Vary: Origin
  Set-Cookie: a=1
  Set-Cookie: b=2
https://old.test/*
  X-Robots-Tag: noindex
`;
const REDIRECTS = `# Domains
https://old.test/*  https://www.example.test/:splat  301!

/home               /
/sale               /offers#today  302  # until Friday
/news/*             /blog/:splat  308
/posts/:year/:slug  /blog/:year-:slug.html
/store  id=:id      /items/:id  302
/store  view=all    /items?all  302
/caf%C3%A9          /menü
/go/*               /:splat  302
/out  to=:to        /:to  302
/kept.txt           /elsewhere
/forced.txt         /elsewhere  302!
/manual/*           /docs/:splat  200
/raw/*              /:splat  200
/app/*              /app.html  200
/de/*               /de/404.html  404
/retired            /gone.html  410
/drafts/*           /404.html  404!
/broken             /absent.html  200
`;
const FILES = {
  ...release(1),
  _headers: HEADERS,
  _redirects: REDIRECTS,
  "404.html": "missing",
  "app.html": "app",
  "app/real.txt": "real",
  "assets/plain.js": "plain",
  "de/404.html": "fehlt",
  "docs/index.html": "docs",
  "docs/ü 1.html": "odd",
  "drafts/plan.txt": "plan",
  "embed/one.html": "one",
  "files/a.dat": "data",
  "forced.txt": "forced",
  "gone.html": "gone",
  "kept.txt": "kept",
};

test("a site's rules", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const serves = assertServes.bind(null, node);
  const redirects = assertRedirects.bind(null, node);
  await deploy(node, FILES, "--domain=www.localhost,old.test", "--fallback=index.html");

  await t.test("redirect with splats and placeholders, and keep the query", async () => {
    await redirects("/home", 301, "/");
    await redirects("/home/?utm=a%20b", 301, "/?utm=a%20b");
    await redirects("/sale?utm=1", 302, "/offers?utm=1#today");
    await redirects("/news/2026/a%20b/", 308, "/blog/2026/a%20b/");
    await redirects("/news", 308, "/blog/");
    await redirects("/posts/2026/hello", 301, "/blog/2026-hello.html");
    await redirects("/caf%c3%a9", 301, "/men%C3%BC");
    for (const path of ["/posts/2026", "/posts/2026/hello/more", "/newsletter", "/HOME"]) await serves(path, 200, pageOf(1));
    assert.equal((await visit(node, "/home")).headers["cache-control"], "no-cache");
  });

  await t.test("match query parameters", async () => {
    await redirects("/store?id=7", 302, "/items/7");
    await redirects("/store?utm=1&id=a+b%3F", 302, "/items/a%20b%3F");
    await redirects("/store?view=all", 302, "/items?all");
    for (const path of ["/store", "/store?view=some"]) await serves(path, 200, pageOf(1));
  });

  await t.test("match one domain", async () => {
    const headers = await redirects("/kept.txt?a=b", 301, "https://www.example.test/kept.txt?a=b", { host: "OLD.test:8080" });
    assert.equal(headers["x-robots-tag"], "noindex");
    assert.equal((await serves("/kept.txt", 200, "kept"))["x-robots-tag"], undefined);
  });

  await t.test("yield to a file unless they are forced", async () => {
    await serves("/app/real.txt", 200, "real");
    await redirects("/forced.txt", 302, "/elsewhere");
    for (const path of ["/drafts/plan.txt", "//drafts/plan.txt", "/%64rafts%2Fplan.txt"]) await serves(path, 404, "missing");
  });

  await t.test("rewrite, and serve a page with an error status", async () => {
    await serves("/manual/", 200, "docs");
    await serves("/manual/%C3%BC%201", 200, "odd");
    await serves("/app/users/ann", 200, "app");
    await serves("/app/main.js", 200, "app", NAVIGATION);
    await serves("/app/main.js", 404, "missing");
    await serves("/de/absent", 404, "fehlt");
    await serves("/retired", 410, "gone");
    await serves("/broken", 404, "missing");
  });

  await t.test("let no visitor's text choose another host or add a header", async () => {
    const site = "http://www.localhost";
    const texts = ["/evil.test", "//evil.test", "%2Fevil.test", "\\evil.test", "%5C%2Fevil.test", "%09/evil.test", "./%2Fevil.test", "https://evil.test", "@evil.test", "a%0D%0AX-Added:%201"];
    for (const text of texts) {
      for (const path of [`/go/${text}`, `/out?to=${text}`]) {
        const { status, headers } = await visit(node, path);
        assert.deepEqual([path, status, new URL(headers.location, site).origin, headers["x-added"]], [path, 302, site, undefined]);
      }
      const { headers } = await visit(node, `/${text}`, { host: "old.test" });
      assert.equal(new URL(headers.location).origin, "https://www.example.test", text);
    }
  });

  await t.test("set headers, of which a later path's replace an earlier one's", async () => {
    const page = await serves("/", 200, pageOf(1));
    assert.deepEqual([page["x-frame-options"], page.link], ["DENY", "</a.css>; rel=preload, </b.css>; rel=preload"]);
    assert.equal((await serves("/embed/one", 200, "one"))["x-frame-options"], "SAMEORIGIN");
    const data = await serves("/files/a.dat", 200, "data");
    assert.deepEqual([data["content-type"], data.vary, data["set-cookie"]], ["application/x-data", "accept-encoding, Origin", ["a=1", "b=2"]]);
    for (const path of ["/absent.png", "/home", "/route"]) assert.equal((await visit(node, path)).headers["x-frame-options"], "DENY", path);
  });

  await t.test("override the caching of a file", async () => {
    const { etag, "cache-control": caching } = await serves("/assets/plain.js", 200, "plain");
    assert.equal(caching, IMMUTABLE);
    assert.equal((await serves("/assets/plain.js", 304, "", { "if-none-match": etag }))["cache-control"], IMMUTABLE);
    assert.equal((await serves(`/${scriptOf(1)}`, 200, "// 1"))["cache-control"], "no-cache");
  });

  await t.test("give neither a 404 nor the fallback the caching or type of the missing file", async () => {
    assert.equal((await serves("/assets/absent.js", 404, "missing"))["cache-control"], "no-store");
    assert.match((await serves("/absent.dat", 404, "missing"))["content-type"], /^text\/html/);
    for (const path of ["/assets/absent.js", "/assets/absent", "/assets/absent.html"]) {
      assert.equal((await serves(path, 200, pageOf(1), NAVIGATION))["cache-control"], "no-cache", path);
    }
  });

  await t.test("are never published", async () => {
    const [id] = await storedReleases(node);
    for (const name of ["_headers", "_redirects"]) {
      for (const path of [`/${name}`, `/${name.replace("_", "%5F")}`, `/raw/${name}`]) {
        await serves(path, 404, "missing", { "sec-fetch-dest": "empty" });
      }
      assert.equal((await node.object("GET", `www/releases/${id}/${name}`, { token: null })).status, 401);
    }
  });

  await t.test("stop a deploy with the number of each bad line", async () => {
    const bad = { _headers: "/*\n  X-Good: 1\n\n  Basic-Auth: ann:secret\n", _redirects: "# old\n/a /b\n/api/* https://api.test/:splat 200\n" };
    const before = await node.list("www");
    const refused = await node.cli.attempt("site", "deploy", build(scope, { ...release(2), ...bad }), "www");
    assertFails(refused, /^_headers, line 4: Basic-Auth.*\n_redirects, line 3: proxying.*\n.*nothing was deployed/, 2);
    assert.deepEqual(await node.list("www"), before);
  });

  await t.test("change with a deploy, and return with a rollback", async () => {
    await deploy(node, { ...release(2), _redirects: "/home /new 302" });
    assert.equal((await redirects("/home", 302, "/new"))["x-frame-options"], undefined);
    await serves("/sale", 200, pageOf(2));
    await node.cli.run("site", "rollback", "www");
    assert.equal((await redirects("/home", 301, "/"))["x-frame-options"], "DENY");
  });

  await t.test("a returning visitor loses a header that a deploy has removed", async () => {
    const { etag } = await serves("/", 200, pageOf(1));
    await serves("/", 304, "", { "if-none-match": etag });
    await deploy(node, release(1));
    assert.equal((await serves("/", 200, pageOf(1), { "if-none-match": etag }))["x-frame-options"], undefined);
  });

  await t.test("a rollback passes over the release that was rolled back before", async () => {
    await node.cli.run("site", "rollback", "www");
    assert.equal((await serves("/", 200, pageOf(1)))["x-frame-options"], "DENY");
  });
});
