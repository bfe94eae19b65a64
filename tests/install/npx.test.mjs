// Starts `npx holdfast-server --rules` once, from unpacked packages, and checks its access control.

import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readFileSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";

import { installLauncher } from "../../client-wasm/server/stage.mjs";
import { binary } from "../harness/settings.mjs";
import { NPX_SERVER } from "./npm-packages.mjs";
import { Project, REPOSITORY } from "./project.mjs";
import { OWN_FOLDER, rule, securedStore, send } from "./secured-store.mjs";

/** @import { Sent } from "./secured-store.mjs" */

const project = new Project();
const launcher = installLauncher(project.folder, binary);
chmodSync(launcher, 0o755);
mkdirSync(project.path("node_modules/.bin"));
symlinkSync(launcher, project.path("node_modules/.bin/holdfast"));
project.write("rules.toml", OWN_FOLDER + rule("teams/{teams}/", ["create"]));
const job = project.start("npx", [...NPX_SERVER, "--port=0", "--rules=rules.toml", "--bucket=photos"]);
const { snippet, tokenUrl, token, status } = await securedStore(job);
// After the start, since npx would scan the client's development dependencies.
symlinkSync(join(REPOSITORY, "client-wasm/js"), project.path("node_modules/holdfast"));
after(project.remove);

test("the printed snippet works, and the rules keep users and teams apart", async () => {
  project.write("rules-snippet.mjs", snippet);
  assert.equal(await project.run("node", ["rules-snippet.mjs"]), "Hello, Holdfast!\n");

  const adminKeyFile = /Admin key +(.*)/.exec(job.stdout)?.[1] ?? "";
  assert.equal(statSync(adminKeyFile).mode & 0o077, 0);
  const [alice, bob] = [await token("alice"), await token("bob ü", { teams: ["red"] })];
  const callers = [alice, bob, undefined, `${alice.slice(0, -8)}AAAAAAAA`, readFileSync(adminKeyFile, "utf8").trim()];
  const reads = callers.map((caller) => status("GET", "photos/users/alice/hello.txt", caller));
  assert.deepEqual(await Promise.all(reads), [200, 403, 401, 401, 200]);
  const paths = ["photos/users/bob%20%C3%BC/a", "photos/teams/red/a", "photos/teams/blue/a", "demo/teams/red/a"];
  const writes = await Promise.all(paths.map((path) => status("PUT", path, bob)));
  assert.deepEqual(writes.map((code) => (code < 300 ? "ok" : code)), ["ok", "ok", 403, 403]);

  const brief = await token("alice", {}, "&expires_in=1");
  await job.waitUntil(async () => (await status("GET", "photos/users/alice/hello.txt", brief)) === 401);
});

test("only local pages and scripts get tokens, and bad requests are explained", async () => {
  const url = `${tokenUrl}?user=alice`;
  for (const origin of ["http://localhost:5173", "https://127.0.0.1", "http://app.localhost:3000", "http://[::1]:8080"]) {
    for (const method of ["OPTIONS", "POST"]) {
      const { status, allowed } = await send(url, { method, headers: { origin } });
      assert.deepEqual([status, allowed], [200, origin]);
    }
  }
  const names = ["site.example", "localhost.site.example", "127.0.0.1.site.example:7071", "notlocalhost"];
  const foreign = names.flatMap((name) => [{ origin: `http://${name}` }, { host: name }]);
  for (const headers of [...foreign, { origin: "null" }]) {
    const { status, allowed } = await send(url, { headers });
    assert.deepEqual([status, allowed], [403, undefined], JSON.stringify(headers));
  }
  /** @type {[string, Sent, RegExp][]} */
  const mistakes = [
    // A <script> or <img> of another site sends no Origin.
    [url, { method: "GET" }, /^405 use POST/],
    [tokenUrl, {}, /^400 .*user must have/],
    [url + "ü".repeat(126), {}, /^400 .*255 bytes/],
    [`${url}&role=editor`, {}, /^400 unknown parameter "role"/],
    [`${url}&expires_in=1h`, {}, /^400 expires_in/],
    [url, { body: "role=editor" }, /^400 .*JSON object/],
    [url, { body: "[]" }, /^400 .*JSON object/],
    [url, { body: '{"sub": "bob"}' }, /^400 the claim sub/],
    [url, { body: " ".repeat(8193) }, /^413 .*8192 bytes/],
  ];
  for (const [address, sent, expected] of mistakes) {
    const { status, body } = await send(address, sent);
    assert.match(`${status} ${body}`, expected);
  }
});
