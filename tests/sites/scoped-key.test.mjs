// A scoped key cannot read its site's settings. Its deploy must still not report a release as live that visitors cannot get.

import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { assertServes, build, deploy, pageOf, release } from "./sites.mjs";

const EXIT_INVALID = 2;
const WEBSITE = '[website]\ndomains = ["www.localhost"]\nfallback = "200.html"\n';
const publicTable = (effect, key) => `[[public]]\n${effect} = ["read"]\nkeys = ["${key}"]\n`;

test("a scoped key's deploy", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  await deploy(node, { ...release(1), "200.html": "app" }, "--fallback=200.html");
  const { token } = await node.json("key", "create", "ci", "--bucket=www");
  const ci = await node.cliOf(token);
  const complete = build(scope, { ...release(2), "200.html": "app" });
  const setBucket = async (config) => node.cli.run("bucket", "set", "www", await node.cli.file(config));

  await t.test("needs the site's fallback page", async () => {
    assertFails(await ci.attempt("site", "deploy", build(scope, release(2)), "www"), /has no 200\.html/, EXIT_INVALID);
    await assertServes(node, "/", 200, pageOf(1));
    assert.match(await ci.run("site", "deploy", complete, "www"), /release 2 is live.*www\.localhost/s);
  });

  await t.test("publishes no secret through a symbolic link", async () => {
    const linked = build(scope, { ...release(3), "200.html": "app", ".env.local": "secret" });
    symlinkSync(".env.local", join(linked, "env.txt"));
    assertFails(await ci.attempt("site", "deploy", linked, "www"), /env\.txt.*may hold secrets/, EXIT_INVALID);
  });

  await t.test("is refused if an expiry rule would delete the site", async () => {
    await setBucket(`public_read = true\n${WEBSITE}[[expire]]\nprefix = ""\nafter = "1d"`);
    assertFails(await ci.attempt("site", "deploy", complete, "www"), /would delete the live site/, EXIT_INVALID);
  });

  for (const [state, config, cause] of [
    ["without a public fallback", `${WEBSITE}${publicTable("allow", "*")}${publicTable("deny", "200.html")}`, /visitors read 200\.html/],
    ["served with another index page", `public_read = true\n${WEBSITE}index = "home.html"`, /has no home\.html/],
    ["private", WEBSITE, /do not let visitors read/],
    ["no website", "public_read = true", /no longer a website/],
  ]) {
    await t.test(`and a rollback are refused once the bucket is ${state}`, async () => {
      await setBucket(config);
      assertFails(await ci.attempt("site", "deploy", complete, "www"), cause, EXIT_INVALID);
      assertFails(await node.cli.attempt("site", "rollback", "www"), cause, EXIT_INVALID);
    });
  }
});
