// `holdfast server`: MinIO's command line and variables. tests/install/minio-services.mjs runs it in the image.

import assert from "node:assert/strict";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { Cli } from "../harness/cli.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { untilServing, within } from "../harness/wait.mjs";
import { answers } from "./harness/objects.mjs";
import { send, Wire } from "./harness/wire.mjs";

const STRONG = "3fa91c07be52d846";
/** Only ever the text of a header. */
const AFAR = { "x-forwarded-for": "203.0.113.9" };

for (const name of Object.keys(process.env)) if (name.startsWith("MINIO_")) delete process.env[name];

/** A folder and an address. Variables are given without MINIO_. */
async function openSite(t) {
  const [scope, address] = [Scope.of(t), `127.0.0.1:${await freePort()}`];
  const url = `http://${address}`;
  const spawn = (args, variables = {}) => {
    const named = Object.entries({ ADDRESS: address, ...variables }).map(([name, value]) => [name.replace(/^(?!HOLDFAST_)/, "MINIO_"), value]);
    return scope.spawn("server", binary, ["server", ...args], { HOME: scope.folder, ...Object.fromEntries(named) });
  };
  writeFileSync(join(scope.folder, "key"), "minioadmin", { mode: 0o600 });
  return {
    address,
    url,
    spawn,
    cli: new Cli(scope, binary, url, ["--token-file=key"]),
    path: (name) => join(scope.folder, name),
    as: (accessKeyId = "minioadmin", secretAccessKey = "minioadmin") => new Wire(url, { accessKeyId, secretAccessKey }),
    async start(args, variables) {
      const program = spawn(args, variables);
      await untilServing(program, `${url}/minio/health/cluster`);
      return program;
    },
  };
}

async function stop(program) {
  program.kill("SIGTERM");
  assert.equal(await program.exited, 0);
}

describe("holdfast server", { concurrency: true }, () => {
  test("takes MinIO's flags and variables, and writes only in its folder", async (t) => {
    const { address, url, as, path, start } = await openSite(t);
    const second = `127.0.0.1:${await freePort()}`;
    mkdirSync(path("data/made"), { recursive: true });
    const program = await start(["--address", address, "data", `--console-address=${second}`, "--config-dir=config", "--json", "--quiet"], {
      ADDRESS: "127.0.0.1:0",
      DEFAULT_BUCKETS: "files,media:download,open:public",
      API_CORS_ALLOW_ORIGIN: "https://app.test",
      DOMAIN: "s3.test",
      REGION: "eu-west-3",
      OPTS: "--quiet",
      BUCKET: "of-the-app",
    });
    for (const bucket of ["made", "files", "media"]) await answers(as().send("PUT", `/${bucket}/cat`), "200");
    assert.match((await as().send("GET", "/made?location")).body, /eu-west-3/);
    await answers(send("GET", `http://${second}/media/cat`), "200");
    await answers(send("GET", `${url}/cat`, { headers: { host: "media.s3.test" } }), "200");
    await answers(send("PUT", `${url}/open/cat`), "200");
    await answers(send("PUT", `${url}/media/cat`), "403 AccessDenied");
    await answers(send("GET", `${url}/made/cat`), "403 AccessDenied");
    const allowed = async (origin) => (await fetch(`${url}/media/cat`, { method: "HEAD", headers: { origin } })).headers.get("access-control-allow-origin");
    assert.deepEqual([await allowed("https://app.test"), await allowed("https://other.test")], ["https://app.test", null]);
    await stop(program);
    for (const line of program.stderr.trim().split("\n")) assert.equal(JSON.parse(line).level, "WARN");
    assert.match(program.stderr, /ignored: MINIO_BUCKET, MINIO_OPTS"/);
    assert.deepEqual(readdirSync(path(".")), ["data", "key"]);
  });

  test("reads credentials in each form, and keeps the data when they change", async (t) => {
    const { as, path, start } = await openSite(t);
    writeFileSync(path("user"), "filed\n");
    writeFileSync(path("password"), `${STRONG}\r\n`);
    writeFileSync(path("env"), `\ufeff# Root\rexport\tMINIO_ROOT_USER=listed\r\nMINIO_ROOT_PASSWORD="${STRONG}"\r\n`);
    writeFileSync(path("node.toml"), `root-user = "native"\nroot-password = "${STRONG}"`);
    for (const [user, variables] of Object.entries({
      plain: { ROOT_USER: "plain", ROOT_PASSWORD: STRONG, ACCESS_KEY: "app", SECRET_KEY: "of-the-app", DEFAULT_BUCKETS: "files" },
      older: { ACCESS_KEY: "older", SECRET_KEY: STRONG },
      filed: { ROOT_USER_FILE: "user", ROOT_PASSWORD_FILE: "password" },
      native: { HOLDFAST_CONFIG: "node.toml" },
      listed: { CONFIG_ENV_FILE: "env" },
    })) {
      const program = await start([], { VOLUMES: "data", ...variables });
      await answers(as(user, STRONG).send(user === "plain" ? "PUT" : "GET", "/files/cat", { unsigned: AFAR }), "200");
      await answers(as().send("GET", "/"), "403 InvalidAccessKeyId");
      await stop(program);
      assert.doesNotMatch(program.stderr, new RegExp(`WEAK|${STRONG}`));
    }
  });

  test("a range of disks keeps objects and keys through a restart and the loss of the first", async (t) => {
    const { as, cli, path, start } = await openSite(t);
    // Four ports in a row, at a loopback address that no other test has.
    const peers = { HOLDFAST_PEER_LISTEN: `127.0.9.1:${await freePort()}` };
    let program = await start(["d{01...04}"], { ...peers, DEFAULT_BUCKETS: "files" });
    const { id, token } = JSON.parse(await cli.run("key", "create", "app", "--json"));
    const names = [..."abcdefgh"];
    for (const body of names) await answers(as().send("PUT", `/files/${body}`, { body }), "200");
    assert.deepEqual(readdirSync(path(".")), ["d01", "d02", "d03", "d04", "key"]);
    for (const disk of ["kept", "unusable", "replaced"]) {
      await stop(program);
      if (disk !== "kept") rmSync(path("d01"), { recursive: true });
      if (disk === "unusable") writeFileSync(path("d01"), "");
      if (disk === "replaced") mkdirSync(path("d01"));
      program = await start(["d{01...04}"], peers);
      for (const name of names) assert.equal((await as(id, token).send("GET", `/files/${name}`)).body, name);
      await answers(as().send("PUT", "/files/new"), "200");
    }
  });

  test("refuses by name what it cannot do, and leaves no file", async (t) => {
    const { path, spawn } = await openSite(t);
    mkdirSync(path("old2/.minio.sys"), { recursive: true });
    writeFileSync(path("env"), "# Root\nMINIO_ROOT_USER: keeper\n");
    const unsupported = ["KMS_SECRET_KEY", "IDENTITY_LDAP_SERVER_ADDR", "NOTIFY_KAFKA_ENABLE_A", "AUDIT_WEBHOOK_ENABLE"];
    for (const [args, variables, message] of [
      [["old{1...2}"], {}, /old2.*\.minio\.sys.*docs\/minio\.md/],
      [[], {}, /give a directory/],
      ...["d{1..4}", "d{4...1}", "d{1...33}", "http://127.0.0.{1...4}/data"].map((folder) => [[folder], {}, /local directories/]),
      [["data", "--sftp=address=127.0.0.1:0"], {}, /--sftp/],
      [["data"], { ROOT_USER: "alone" }, /MINIO_ROOT_PASSWORD/],
      [["data"], { ROOT_USER: "admin", ROOT_PASSWORD: "short" }, /password/i],
      [["data"], { ROOT_USER: "admin", ROOT_PASSWORD_FILE: path("absent") }, /MINIO_ROOT_PASSWORD_FILE/],
      [["data"], { DEFAULT_BUCKETS: "files:all" }, /MINIO_DEFAULT_BUCKETS/],
      [["data"], { HOLDFAST_ROOT_PASSWORD: STRONG }, /give both/],
      [["data"], { SCHEME: "https" }, /MINIO_SCHEME/],
      [["data"], { CONFIG_ENV_FILE: "env" }, /MINIO_CONFIG_ENV_FILE.*line 2/],
      [["data"], { NOTIFY_WEBHOOK_ENABLE_A: "on" }, /MINIO_NOTIFY_WEBHOOK_ENDPOINT_A/],
      ...unsupported.map((name) => [["data"], { [name]: "on" }, new RegExp(`MINIO_${name} is not supported`)]),
    ]) {
      const program = spawn(args, variables);
      assert.notEqual(await within(60_000, `the refusal ${message}`, program.exited), 0);
      assert.match(program.stderr, message);
    }
    assert.deepEqual(readdirSync(path("."), { recursive: true }).sort(), ["env", "key", "old2", "old2/.minio.sys"]);
  });

  test("a weak password works only from private addresses", async (t) => {
    const { url, as, cli, start } = await openSite(t);
    const program = await start(["data"], { DEFAULT_BUCKETS: "files" });
    const puts = (headers) =>
      Promise.all([
        as().send("PUT", "/files/a", { unsigned: headers }),
        send("PUT", as().presign("PUT", "/files/b"), { headers }),
        send("PUT", as().presignV2("PUT", "/files/c"), { headers }),
        send("PUT", `${url}/o/files/d`, { headers: { authorization: "Bearer minioadmin", ...headers } }),
      ]);
    for (const headers of [{}, { "x-forwarded-for": "192.168.1.7, fd00::1" }]) {
      for (const response of await puts(headers)) await answers(response, "200");
    }
    for (const headers of [AFAR, { "x-forwarded-for": "10.0.0.1, 203.0.113.9" }, { forwarded: 'for="[2001:db8::1]:80"' }]) {
      for (const { outcome, body } of await puts(headers)) assert.match(`${outcome} ${body}`, /^40[13] .*weak password/s);
    }
    const from = (origin) => as().send("PUT", "/files/a", { unsigned: { origin } });
    await answers(from("http://localhost:3000"), "200");
    assert.match((await from("https://other.test")).body, /weak password/);
    for (const text of [program.stderr, await cli.run("cluster", "status")]) assert.match(text, /WEAK ROOT PASSWORD/);
  });

  test("public-read is accepted, and the object stays private", async (t) => {
    const { url, as, start } = await openSite(t);
    await start(["data"]);
    const headers = { "x-amz-acl": "public-read" };
    for (const path of ["/files", "/files/cat"]) await answers(as().send("PUT", path, { headers }), "200");
    await answers(as().send("PUT", "/files/copy", { headers: { ...headers, "x-amz-copy-source": "files/cat" } }), "200");
    await answers(as().send("POST", "/files/parts?uploads", { headers }), "200");
    for (const path of ["files", "files/cat", "files/copy"]) await answers(send("GET", `${url}/${path}`), "403 AccessDenied");
    await answers(send("GET", `${url}/o/files/cat`), "401");
    assert.doesNotMatch((await answers(as().send("GET", "/files/cat?acl"), "200")).body, /AllUsers/);
  });
});
