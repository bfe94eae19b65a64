// Runs the commands of docs/websites.md, and checks what it says of production.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { snippets } from "../docs/markdown.mjs";
import { openProject } from "../docs/project.mjs";
import { startCaddy } from "../harness/caddy.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { assertRedirects, assertServes, deploy, pageOf, release, storedReleases, visit } from "./sites.mjs";

const GUIDE = "docs/websites.md";

test("the guide deploys, rolls back, withdraws a file, and sets a domain and rules", async (t) => {
  const { folder, startNode, shell, localize } = await openProject(t, binary);
  await startNode();
  const node = new URL(localize("http://127.0.0.1:7070"));
  const [first, second] = snippets(GUIDE, "Deploy and roll back", ["sh", "sh"]);
  assert.match(await shell(`no_proxy+=,.localhost\n${first}`), /<h1>Hello<\/h1>\n$/);
  assert.match(await shell(second), /release 2 is live.*release 1 is live/s);
  await assertServes(node, "/", 200, "<h1>Hello</h1>\n");
  const [withdraw] = snippets(GUIDE, "Withdraw a file", ["sh"]);
  assert.match(await shell(withdraw), /release 3 is live.*release 4 is live.*deleted release 3/s);
  await assertServes(node, "/pay.csv", 404, "Not found.\n");
  const [domain, settings] = snippets(GUIDE, "Use your domain", ["sh", "toml"]);
  for (const script of [domain, `cat > www.toml <<'END'\n${settings}\nEND\nholdfast bucket set www www.toml`]) {
    await shell(script);
    await assertServes(node, "/route", 200, "<h1>Oops</h1>\n", { host: "www.example.com" });
  }

  writeFileSync(join(folder, "dist/_redirects"), snippets(GUIDE, "Redirects and rewrites", ["text"])[0]);
  writeFileSync(join(folder, "dist/_headers"), snippets(GUIDE, "Headers", ["text"])[0]);
  await shell("holdfast site deploy dist www --domain example.com,www.example.com");
  const www = { host: "www.example.com" };
  await assertRedirects(node, "/a?b", 301, "https://www.example.com/a?b", { host: "example.com" });
  await assertRedirects(node, "/posts/2026/hello", 301, "/blog/2026-hello", www);
  await assertRedirects(node, "/store?id=7", 301, "/items/7", www);
  assert.equal((await visit(node, "/app/a", www)).headers["x-frame-options"], "DENY");
  assert.equal((await visit(node, "/embed/a", www)).headers["x-frame-options"], "SAMEORIGIN");
});

test("a site works with versions, behind Caddy, and from a promoted mirror", async (t) => {
  const scope = Scope.of(t);
  const [node, standby] = await Promise.all(["node", "standby"].map((name) => Server.start(scope, name)));
  await node.cli.run("bucket", "create", "www", await node.cli.file("versioning = true"));
  for (const number of [1, 2, 3]) await deploy(node, release(number), "--keep=2");
  assert.equal((await storedReleases(node)).length, 2);

  const port = await freePort();
  await startCaddy(scope, scope.folder, `http://www.localhost:${port} {\nreverse_proxy h2c://${node.address}\n}`);
  await assertServes({ port }, "/", 200, pageOf(3));

  for (const flags of [[], ["--promote"]]) {
    assert.notEqual((await visit(standby, "/")).text, pageOf(3));
    const mirror = scope.spawn("mirror", binary, ["mirror", `--from=${node.url}`, `--to=${standby.url}`, ...flags]);
    assert.equal(await mirror.exited, 0, mirror.stderr);
  }
  await assertServes(standby, "/", 200, pageOf(3));
});
