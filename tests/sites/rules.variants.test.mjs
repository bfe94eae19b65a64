// The rules that frameworks write, each kind of bad line, and rules on several nodes and at a bucket's root.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails, Server, startServers } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { assertRedirects, assertServes, build, deploy, NAVIGATION, pageOf, release, scriptOf, visit } from "./sites.mjs";

/** Each line with the cause that its error must name. */
const BAD_REDIRECTS = {
  "/alone": /expected FROM TO/,
  "old /new": /does not begin with a slash/,
  "/old new": /expected FROM TO/,
  "/old //other.test": /expected FROM TO/,
  "/old ftp://other.test": /expected FROM TO/,
  "/old?a=b /new": /has a query or fragment/,
  "/old /new 418": /"418" is not a supported status/,
  "/old /new 301!!": /not a supported status/,
  "/api/* https://api.test/:splat 200": /proxying/,
  "/ /de 302 Language=de": /"Language=de" is not supported/,
  "/ /anz Country=au,nz": /"Country=au,nz" is not supported/,
  "/admin/* /admin/:splat 200! Role=admin": /"Role=admin" is not supported/,
  "/a/*/b /new": /can only end the path/,
  "/a/:id.html /new": /must be a whole segment/,
  "/a/:id /new/:name": /:name, which the path does not capture/,
  "/a /new/:splat": /:splat, which the path does not capture/,
  "/a/* https://other.test:splat": /needs a fixed host/,
  "/a/:host https://:host/": /needs a fixed host/,
  "https://*.a.test/* /new": /without a port or wildcard/,
  "/a\u0001 /new": /control characters/,
  [`/a /${"b".repeat(8 << 10)}`]: /at most 8 KiB/,
};
const BAD_HEADERS = {
  "X-First: 1": /needs a path on a line above/,
  "assets/*": /does not begin with a slash/,
  "/a b": /alone on its line/,
  "/*/*/*": /at most two \*/,
  "  ! Cache-Control": /removing a header/,
  "  Basic-Auth: ann:secret": /a website is public/,
  "  Content-Encoding: br": /content-encoding cannot be set/,
  "  Content-Length: 1": /content-length cannot be set/,
  "  Bad Name: 1": /not the name of a header/,
  "  X-Empty:": /needs a value/,
  "  X-Name: Zoë": /needs a value in ASCII/,
};

test("a deploy names each bad line", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node");
  const attempt = (files, ...flags) => node.cli.attempt("site", "deploy", build(scope, { ...release(1), ...files }), "www", ...flags);

  for (const [name, causes] of Object.entries({ _redirects: BAD_REDIRECTS, _headers: BAD_HEADERS })) {
    for (const [line, cause] of Object.entries(causes)) {
      const refused = await attempt({ [name]: `# a comment\r\n\r\n${line}\r\n` });
      assertFails(refused, new RegExp(`^${name}, line 3: .*${cause.source}`), 2);
    }
  }
  assertFails(await attempt({ _redirects: "/alone" }, "--dry-run"), /line 1: /, 2);
  assertFails(await attempt({ _redirects: Buffer.from("/caf\xe9 /new", "latin1") }), /line 1: .*UTF-8/, 2);
  assertFails(await attempt({ _redirects: "/a /b\n".repeat(10_001) }), /line 10001: .*at most 10,000/, 2);
  assertFails(await attempt({ _headers: "#".repeat((1 << 20) + 1) }), /_headers is over 1 MiB/, 2);
  assertFails(await attempt({ _redirects: "/alone\n".repeat(30) }), /line 20: .*\n.*30 in all/, 2);
  assert.deepEqual(await node.json("bucket", "list"), []);
});

test("the rules that frameworks write", async (t) => {
  const node = await Server.start(Scope.of(t), "node");
  const serves = assertServes.bind(null, node);
  const redirects = assertRedirects.bind(null, node);

  await t.test("a single-page app's catch-all, saved on Windows", async () => {
    await deploy(node, { ...release(1), _redirects: "\ufeff/*    /index.html   200\r\n" });
    await serves("/users/ann.lee", 200, pageOf(1));
    await serves(`/${scriptOf(1)}`, 200, "// 1");
    await serves("/assets/absent.js", 404, "Not found.\n");
    await serves("/files/main.js", 200, pageOf(1), NAVIGATION);
  });

  await t.test("Nuxt's, with tabs and a final 404 rule, which hides no earlier release's script", async () => {
    const _redirects = "/old/*\t/new/:splat\t302\n/docs\thttps://docs.example.test\t301\n/* /404.html 404";
    const _headers = "/_nuxt/builds/*\n  cache-control: public, max-age=1, immutable\n/_nuxt/*\n  cache-control: public, max-age=31536000, immutable\n";
    await deploy(node, { ...release(2), _redirects, _headers, "404.html": "missing", "_nuxt/Cxyzabcd.js": "app" });
    await redirects("/old/a", 302, "/new/a");
    await redirects("/docs", 301, "https://docs.example.test");
    await serves(`/${scriptOf(1)}`, 200, "// 1");
    assert.match((await serves("/_nuxt/Cxyzabcd.js", 200, "app"))["cache-control"], /max-age=31536000/);
    assert.equal((await serves("/_nuxt/absent.js", 404, "missing"))["cache-control"], "no-store");
  });

  await t.test("Gatsby's, with a client-only route and forced rules from http to https", async () => {
    const _redirects = "\n## Generated\nhttp://www.localhost/*  https://www.localhost/:splat  301!\n/old/  /new/  301\n/account/*  /account/[...]/index.html  200";
    const _headers = "## Generated\n\n/*\n  X-XSS-Protection: 1; mode=block\n  Referrer-Policy: same-origin\n/sw.js\n  Cache-Control: no-cache\n";
    await deploy(node, { ...release(3), _redirects, _headers, "account/[...]/index.html": "account" });
    assert.equal((await serves("/", 200, pageOf(3)))["x-xss-protection"], "1; mode=block");
    await redirects("/old", 301, "/new/");
    await serves("/account/orders/7", 200, "account");
  });

  await t.test("SvelteKit's, with a repeated header, and Hugo's aliases, which add a slash", async () => {
    const _headers = "\n\n/_app/immutable/*\n  cache-control: public\n  cache-control: immutable\n  cache-control: max-age=31536000\n";
    const _redirects = "/guide /guide/ 301!\n/wiki /w/Help:Contents";
    await deploy(node, { ...release(4), _headers, _redirects, "_app/immutable/a.json": "{}", "guide/index.html": "guide" });
    assert.equal((await serves("/_app/immutable/a.json", 200, "{}"))["cache-control"], "public, immutable, max-age=31536000");
    await redirects("/guide", 301, "/guide/");
    await serves("/guide/", 200, "guide");
    await redirects("/wiki", 301, "/w/Help:Contents");
  });

  await t.test("a migrated site's 10,000 redirects", async () => {
    const lines = Array.from({ length: 10_000 }, (_, number) => `/old/${number} /new/${number}`);
    await deploy(node, { ...release(5), _redirects: lines.join("\n") });
    await redirects("/old/9999", 301, "/new/9999");
  });
});

test("every node has a release's rules once the command returns", async (t) => {
  const nodes = await startServers(Scope.of(t), 3);
  const assertTarget = (target) => Promise.all(nodes.map((node) => assertRedirects(node, "/", 302, target)));
  for (const number of [1, 2]) {
    await deploy(nodes[number], { ...release(number), _redirects: `/ /${number} 302!` });
    await assertTarget(`/${number}`);
  }
  await nodes[0].cli.run("site", "rollback", "www");
  await assertTarget("/1");
});

test("a site at a bucket's root follows its rules, and logs the lines that it skips", async (t) => {
  const node = await Server.start(Scope.of(t), "node");
  await node.cli.run("bucket", "create", "www", await node.cli.file('public_read = true\n[website]\ndomains = ["www.localhost"]'));
  await node.put("www/_redirects", "/alone\n/old /new");
  await assertRedirects(node, "/old", 301, "/new");
  await assertServes(node, "/_redirects", 404, "Not found.\n");
  await node.untilLogged(({ first }) => first?.startsWith("_redirects, line 1:"));
  await node.put("www/_redirects", "/old /newer");
  await until("the node has the new rule", async () => (await visit(node, "/old")).headers.location === "/newer");
});
