// Packs the npm packages, installs them offline, and tests the launcher.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, renameSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";

import { platformPackage } from "../../client-wasm/server/src/binary.mjs";
import { listen } from "../../client-wasm/server/src/local-store.mjs";
import { binary } from "../harness/settings.mjs";
import { testLocalRules } from "./local-rules.mjs";
import { assertNotices } from "./notices.mjs";
import { installTarballs, NPX_SERVER, readBanner } from "./npm-packages.mjs";
import { Project, REPOSITORY, TIMEOUT_MS, VERSION } from "./project.mjs";

const project = new Project();
const holdfast = project.path("node_modules/.bin/holdfast");
const timed = { timeout: TIMEOUT_MS };

// Compressing debug information would take most of the test's time.
await project.run("strip", ["-o", "stripped", binary]);
await project.run("node", [join(REPOSITORY, "client-wasm/server/pack.mjs"), "--binary", "stripped", "--out", "."]);
await installTarballs(project, project.folder);
after(project.remove);

test("the binary comes with third-party notices", () => {
  assertNotices(project.path(`node_modules/${platformPackage()}`));
});

test("the snippet that npx prints works, and its object survives a restart", timed, async () => {
  const first = project.start("npx", [...NPX_SERVER, "--port", "0"]);
  project.write("snippet.mjs", (await readBanner(first)).snippet);
  assert.equal(await project.run("node", ["snippet.mjs"]), "Hello, Holdfast!\n");
  assert.equal(readFileSync(project.path(".holdfast/.gitignore"), "utf8"), "*\n");
  first.child.kill("SIGTERM");
  await first.ended;

  const second = project.start(holdfast, ["--port", "0"]);
  const { endpoint } = await readBanner(second);
  assert.equal(await project.run(holdfast, ["get", "demo/hello.txt", "--endpoint", endpoint]), "Hello, Holdfast!");
  second.child.kill("SIGTERM");
  assert.equal(await second.ended, 0);
});

test("subcommands keep their standard streams and exit codes", timed, async () => {
  const { endpoint } = await readBanner(startStore("commands"));
  await project.run(holdfast, ["put", "demo/piped", "--endpoint", endpoint], { input: "piped" });
  assert.equal(await project.run(holdfast, ["get", "demo/piped", "--endpoint", endpoint]), "piped");
  await assertFails(["get", "demo/absent", "--endpoint", endpoint], 3, /error/);
  assert((await project.run(holdfast, ["--version"])).includes(VERSION));
  assert.match(await project.run(holdfast, ["--help"]), /--port.*Commands:/s);
});

test("hooks reach a development server on loopback", timed, async (t) => {
  const { endpoint } = await readBanner(startStore("hooks"));
  const receiver = createServer();
  t.after(() => receiver.close().closeAllConnections());
  const port = await listen(receiver, 0, "the receiver's port");
  for (const host of ["localhost", "127.0.0.1"]) {
    await project.run(holdfast, ["hook", "set", "dev", "--bucket=demo", `--url=http://${host}:${port}/`, "--endpoint", endpoint]);
    const arrival = once(receiver, "request");
    await project.run(holdfast, ["put", `demo/${host}`, "--endpoint", endpoint], { input: "meow" });
    const [request, response] = await arrival;
    assert.equal(JSON.parse(await text(request)).data.key, host);
    response.end();
  }
});

test("Ctrl-C and a closed terminal stop the store gracefully", timed, async () => {
  for (const signal of /** @type {const} */ (["SIGINT", "SIGHUP"])) {
    const server = startStore(signal);
    await readBanner(server);
    server.signalGroup(signal);
    assert.equal(await server.ended, 0, `${signal}: ${server.stderr}`);
  }
});

test("a busy port or data folder is refused", timed, async () => {
  const { port } = new URL((await readBanner(startStore("busy"))).endpoint);
  await assertFails(["--port", port], 1, /already in use.*--port/);
  await assertFails(["--port", "0", "--data-dir", "busy"], 1, /in use/);
});

test("inherited settings are ignored, and an existing folder gets no .gitignore", timed, async () => {
  mkdirSync(project.path("existing"));
  await readBanner(startStore("existing", { HOLDFAST_CONFIG: "absent.toml" }));
  assert(!existsSync(project.path("existing/.gitignore")));
});

test("invalid options are usage errors", timed, async () => {
  for (const option of ["--port=http", "--port=65536", "--data-dir=", "--zone=a"]) {
    await assertFails(["--port=0", option], 2, /Usage:/);
  }
});

testLocalRules(project);

test("an unsupported platform and a missing binary package are explained", timed, async () => {
  project.write("arch.cjs", 'Object.defineProperty(process, "arch", { value: "s390x" });');
  await assertFails(["--version"], 1, /no Holdfast binary for \w+-s390x/, { NODE_OPTIONS: "--require ./arch.cjs" });
  renameSync(project.path(`node_modules/${platformPackage()}`), project.path("removed"));
  await assertFails(["--version"], 1, /is not installed/);
});

/** @param {string} dataDir */
function startStore(dataDir, env = {}) {
  return project.start(holdfast, ["--port", "0", "--data-dir", dataDir], { env });
}

/** @param {string[]} args @param {number} code @param {RegExp} message */
async function assertFails(args, code, message, env = {}) {
  const job = project.start(holdfast, args, { env });
  assert.equal(await job.ended, code, job.stderr);
  assert.match(job.stderr, message);
}
