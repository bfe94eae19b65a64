// Tests `npx holdfast-server --rules`, as part of npm-server.installs.test.mjs.

import assert from "node:assert/strict";
import { existsSync, renameSync, rmSync } from "node:fs";
import { describe, test } from "node:test";

import { parseOptions } from "../../client-wasm/server/src/options.mjs";
import { readBanner } from "./npm-packages.mjs";
import { TIMEOUT_MS } from "./project.mjs";
import { OWN_FOLDER, rule, securedStore } from "./secured-store.mjs";

/** @import { Project } from "./project.mjs" */

/** @param {Project} project It has the packages installed. */
export function testLocalRules(project) {
  const holdfast = project.path("node_modules/.bin/holdfast");

  /** @param {string} name Of the data folder. @param {string[]} args */
  const run = (name, ...args) => project.start(holdfast, ["--port", "0", "--data-dir", name, ...args]);

  /** Starts a store on the folder `name`, with the rules in `name.toml`. @param {string} name @param {string[]} args */
  const start = (name, ...args) => securedStore(run(name, "--rules", `${name}.toml`, ...args));

  /** @param {import("./project.mjs").Job} job @param {number} code @param {RegExp} message */
  async function assertEnds(job, code, message) {
    assert.equal(await job.ended, code, job.stderr);
    assert.match(job.stderr, message);
  }

  // The tests mostly wait for changes of settings, which take a second each.
  describe("--rules", { concurrency: true, timeout: 2 * TIMEOUT_MS }, () => {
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
