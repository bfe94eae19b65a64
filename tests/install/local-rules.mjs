// Tests `npx holdfast-server --rules`, as part of npm-server.mjs.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, renameSync, rmSync, statSync } from "node:fs";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { describe, test } from "node:test";

import { parseOptions } from "../../client-wasm/server/src/options.mjs";
import { readBanner } from "./npm-packages.mjs";
import { TIMEOUT_MS } from "./project.mjs";

/** @import { Project } from "./project.mjs" */

/** @param {string} prefix @param {string[]} verbs */
const rule = (prefix, verbs) => `[[allow]]\nprefix = "${prefix}"\nverbs = ${JSON.stringify(verbs)}\n`;
const OWN_FOLDER = rule("users/{sub}/", ["read", "create", "replace"]);

/** @param {Project} project It has the packages installed. */
export function testLocalRules(project) {
  const holdfast = project.path("node_modules/.bin/holdfast");

  /** @param {string} name Of the data folder. @param {string[]} args */
  const run = (name, ...args) => project.start(holdfast, ["--port", "0", "--data-dir", name, ...args]);

  /** Starts a store on the folder `name`, with the rules in `name.toml`. @param {string} name @param {string[]} args */
  async function start(name, ...args) {
    const job = run(name, "--rules", `${name}.toml`, ...args);
    const { endpoint, snippet } = await readBanner(job);
    const tokenUrl = /'(http:\S+)\?/.exec(job.stdout)?.[1] ?? assert.fail(job.stdout);
    /** @param {string} user */
    const token = async (user, claims = {}, query = "") =>
      (await send(`${tokenUrl}?user=${encodeURIComponent(user)}${query}`, { body: JSON.stringify(claims) })).body;
    /** @param {string} method @param {string} path @param {string} [bearer] */
    const status = async (method, path, bearer) =>
      (await send(`${endpoint}/o/${path}`, { method, headers: bearer ? { authorization: `Bearer ${bearer}` } : {} })).status;
    return { job, endpoint, snippet, tokenUrl, token, status };
  }

  /** @param {import("./project.mjs").Job} job @param {number} code @param {RegExp} message */
  async function assertEnds(job, code, message) {
    assert.equal(await job.ended, code, job.stderr);
    assert.match(job.stderr, message);
  }

  // The tests mostly wait for changes of settings, which take a second each.
  describe("--rules", { concurrency: true, timeout: 2 * TIMEOUT_MS }, () => {
    test("the printed snippet works, and the rules keep users and teams apart", async () => {
      project.write("apart.toml", OWN_FOLDER + rule("teams/{teams}/", ["create"]));
      const { job, snippet, token, status } = await start("apart", "--bucket", "photos");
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
      project.write("guard.toml", OWN_FOLDER);
      const { tokenUrl } = await start("guard");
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

    test("a changed or replaced file is reloaded, and a broken one keeps the rules", async () => {
      project.write("reload.toml", OWN_FOLDER);
      const { job, token, status } = await start("reload");
      const alice = await token("alice");
      const reads = () => Promise.all(["users/alice/a", "news/a"].map((key) => status("GET", `demo/${key}`, alice)));
      /** @param {() => void} change @param {RegExp} message */
      async function after(change, message) {
        job.stdout = job.stderr = "";
        change();
        await job.waitUntil(() => message.test(job.stdout + job.stderr));
        return reads();
      }
      const write = (/** @type {string} */ content) => () => project.write("reload.toml", content);
      assert.deepEqual(await after(write(OWN_FOLDER.slice(0, -8)), /error: reload\.toml: .*line 3.*previous rules/s), [404, 403]);
      assert.deepEqual(await after(write(""), /reload\.toml is empty/), [404, 403]);
      assert.deepEqual(await after(() => rmSync(project.path("reload.toml")), /does not exist/), [404, 403]);
      assert.deepEqual(await after(write(OWN_FOLDER + rule("news/", ["read"])), /added rule.*Reloaded/s), [404, 404]);
      project.write("reload.new", rule("news/", ["read"]));
      const replace = () => renameSync(project.path("reload.new"), project.path("reload.toml"));
      assert.deepEqual(await after(replace, /removed rule.*Reloaded/s), [403, 404]);
    });

    test("the settings for undo are accepted, and a user undeletes", async () => {
      const settings = 'trash = "30d"\n[lock]\n[[expire]]\nprefix = "tmp/"\nafter = "7d"\n';
      project.write("undo.toml", settings + rule("users/{sub}/", ["read", "create", "delete", "history"]));
      const { endpoint, token } = await start("undo");
      project.write("undo.mjs", `import { Store } from "holdfast";
        const store = new Store(${JSON.stringify({ bucket: "demo", endpoints: endpoint, token: await token("alice") })});
        await store.put("users/alice/a", "back");
        await store.delete("users/alice/a");
        await store.trash.undelete("users/alice/a");
        console.log(await (await store.get("users/alice/a")).text());`);
      assert.equal(await project.run("node", ["undo.mjs"]), "back\n");
    });

    test("objects, tokens and links survive restarts and a time without rules", async () => {
      const path = "demo/users/alice/kept";
      project.write("switch.toml", OWN_FOLDER);
      const open = run("switch");
      await fetch(`${(await readBanner(open)).endpoint}/o/${path}`, { method: "PUT", body: "kept" });
      open.signalGroup("SIGINT");
      await open.ended;

      const first = await start("switch");
      const alice = await first.token("alice");
      assert.equal(await first.status("GET", path), 401);
      const signed = await project.run(holdfast, ["sign", path, "--endpoint", first.endpoint], { env: { HOLDFAST_TOKEN: alice } });
      first.job.signalGroup("SIGINT");
      await assertEnds(first.job, 0, /^$/);

      await assertEnds(run("switch"), 1, /last used with --rules.*--no-rules/);
      const reopened = run("switch", "--no-rules");
      assert.equal(await (await fetch(`${(await readBanner(reopened)).endpoint}/o/${path}`)).text(), "kept");
      reopened.signalGroup("SIGINT");
      await reopened.ended;

      const second = await start("switch");
      assert.deepEqual([await second.status("GET", path), await second.status("GET", path, alice)], [401, 200]);
      assert.equal(await (await fetch(signed.trim().replace(first.endpoint, second.endpoint))).text(), "kept");
      second.job.child.kill("SIGTERM");
      await assertEnds(second.job, 0, /^$/);

      rmSync(project.path("switch/secrets"), { recursive: true });
      await assertEnds(run("switch", "--rules", "switch.toml"), 1, /secured with secrets that are not in/);
    });

    test("the token endpoint follows the node's port", () => {
      const tokenPort = (/** @type {string[]} */ ...args) => parseOptions(["--rules=a.toml", ...args]).rules?.tokenPort;
      assert.deepEqual([tokenPort(), tokenPort("--port=8000"), tokenPort("--port=0")], [7071, 8001, 0]);
      assert.throws(() => tokenPort("--token-port=7070"), /must differ/);
    });

    test("a bad file, bucket or port ends the start, and leaves nothing running", async () => {
      await assertEnds(run("absent", "--rules", "absent.toml"), 1, /absent\.toml does not exist/);
      assert(!existsSync(project.path("absent")));
      await assertEnds(run("absent", "--rules", "."), 1, /is not a file/);
      project.write("bad.toml", OWN_FOLDER.replace("read", "reed"));
      await assertEnds(run("bad", "--rules", "bad.toml"), 1, /^error: bad\.toml: .*line 3.*reed/);
      project.write("bad.toml", OWN_FOLDER);
      await assertEnds(run("bad", "--rules", "bad.toml", "--bucket", "My Photos"), 1, /bucket/);
      const { port } = new URL((await start("bad")).tokenUrl);
      await assertEnds(run("other", "--rules", "bad.toml", "--token-port", port), 1, /in use.*--token-port/);
      for (const args of [["--bucket=a"], ["--rules=bad.toml", "--no-rules"], ["--rules=bad.toml", "--host=0.0.0.0"]]) {
        await assertEnds(run("other", ...args), 2, /Usage:/);
      }
    });
  });
}

/** @typedef {{ method?: string, headers?: Record<string, string | undefined>, body?: string }} Sent */

/** Unlike `fetch`, it can set `Host`. @param {string} url @param {Sent} sent */
async function send(url, { method = "POST", headers = {}, body }) {
  const [response] = await once(request(url, { method, headers, agent: false }).end(body), "response");
  return { status: response.statusCode, allowed: response.headers["access-control-allow-origin"], body: await text(response) };
}
