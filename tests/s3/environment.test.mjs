// Nodes that start from environment variables alone, and credentials that the operator has chosen.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { Cli } from "../harness/cli.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until, untilServing, within } from "../harness/wait.mjs";
import { answers } from "./harness/objects.mjs";
import { postForm, send, Wire } from "./harness/wire.mjs";

const ROOT = { ROOT_USER: "operator", ROOT_PASSWORD: "3fa91c07be52d846" };
const WEAK = { ROOT_USER: "minioadmin", ROOT_PASSWORD: "minioadmin" };
const APP = { accessKeyId: "shop-uploader", secretAccessKey: "q7/Zr+41xKd0bVn8Tm2w" };
/** The node still listens on loopback, and no client follows this address. */
const EXPOSED = { CLIENT_ADVERTISE: "http://storage.invalid" };
const ENCRYPTION = "x-amz-server-side-encryption";

async function refusals(site) {
  for (const [settings, message] of [
    [{ ...WEAK, ...EXPOSED }, /too weak/],
    [{ ...WEAK, TRUSTED_PROXIES: "127.0.0.1" }, /too weak/],
    [{ ROOT_USER: "operator" }, /give both/],
    [{ ...ROOT, REGISTRY_DIR: "registry" }, /cluster-secret/],
    [{ ...ROOT, CLUSTER_SECRET: "short" }, /cluster-secret/],
    [{ ...ROOT, BUCKETS: "media:everything" }, /media:everything/],
  ]) {
    const { program } = await site.spawn("refused", settings);
    assert.notEqual(await within(60_000, "a refused start", program.exited), 0);
    assert.match(program.stderr, message);
  }
}

async function standalone(site) {
  const first = await site.start("data", { ...WEAK, BUCKETS: "files,media:download" });
  for (const bucket of ["files", "media"]) await answers(first.wire.send("PUT", `/${bucket}/cat`), "200");
  const { id, token } = JSON.parse(await first.cli.run("key", "create", "app", "--json"));
  assert.equal(statSync(site.path("data/cluster-secret")).mode & 0o777, 0o600);
  await first.kill();

  const settings = { ...WEAK, ROOT_PASSWORD: ROOT.ROOT_PASSWORD, BUCKETS: "files:download", S3_PRESIGNED_V2: "false" };
  const { url, wire, program } = await site.start("data", settings);
  await answers(first.wire.send("GET", "/files/cat"), "403 SignatureDoesNotMatch");
  for (const signer of [wire, new Wire(url, { accessKeyId: id, secretAccessKey: token })]) await answers(signer.send("GET", "/files/cat"), "200");
  await answers(send("GET", `${url}/media/cat`), "200");
  for (const path of ["files/cat", "media"]) await answers(send("GET", `${url}/${path}`), "403 AccessDenied");
  await answers(send("GET", wire.presignV2("GET", "/files/cat")), "400 InvalidRequest");
  await answers(postForm(wire.formV2("files", "cat"), "meow"), "400 InvalidRequest");
  await answers(send("GET", `${url}/minio/health/cluster?maintenance=true`), "412");
  assert(!program.stderr.includes(ROOT.ROOT_PASSWORD), "the log has the password");
}

async function importedKey(site) {
  const { url, cli, wire } = await site.start("source", { ...ROOT, ...EXPOSED });
  const creation = async (secret, id = APP.accessKeyId) =>
    ["key", "create", "shop", "--bucket=shop", `--access-key-id=${id}`, `--secret-file=${await cli.file(`${secret}\n`)}`];
  const headers = { "x-amz-acl": "public-read" };
  await answers(wire.send("PUT", "/shop", { headers }), "200");
  await assert.rejects(cli.run(...(await creation("minioadmin"))), /too weak/);
  await assert.rejects(cli.run(...(await creation(APP.secretAccessKey, ROOT.ROOT_USER))), /root/);
  const command = await creation(APP.secretAccessKey);
  assert.equal(await cli.run(...command), await cli.run(...command));
  await assert.rejects(cli.run(...(await creation(`${APP.secretAccessKey}2`))), /another key/);
  assert.deepEqual(JSON.parse(await cli.run("key", "list", "--json")).map((key) => key.access_key_id), [APP.accessKeyId]);
  await answers(new Wire(url, APP).send("PUT", "/shop/cat", { headers, body: "meow" }), "200");

  await cli.run("backup", "backup");
  for (const file of readdirSync(site.path("backup"), { recursive: true }).map((name) => site.path("backup", name))) {
    assert(statSync(file).isDirectory() || !readFileSync(file).includes(APP.secretAccessKey), `${file} has the secret`);
  }
  const target = await site.start("target", { ...ROOT, CLUSTER_SECRET: readFileSync(site.path("source/cluster-secret"), "utf8").trim() });
  const app = new Wire(target.url, APP);
  await target.cli.run("restore", "backup");
  await answers(app.send("PUT", "/shop/dog"), "200");
  await answers(app.send("PUT", "/other/dog"), "403 AccessDenied");
  await answers(send("GET", `${target.url}/shop/cat`), "200");
  await target.cli.run("key", "revoke", APP.accessKeyId);
  await answers(app.send("GET", "/shop/dog"), "403 InvalidAccessKeyId");
}

async function encryption(site) {
  const shared = { ...ROOT, CLUSTER_SECRET: "5be0c4a7913df268".repeat(2), REGISTRY_DIR: "registry", BUCKETS: "vault" };
  const start = (name, isEncrypted) => site.start(name, { ...shared, ZONE: name, ENCRYPTED_VOLUME: isEncrypted });
  const [{ url, wire }, , plain] = await Promise.all([start("a", true), start("b", true), start("c", false)]);
  await new Cli(site.scope, binary, url, ["--token-file=a.key"]).untilHealthy();
  const put = (algorithm) => wire.send("PUT", "/vault/cat", { headers: { [ENCRYPTION]: algorithm } });
  assert.match((await answers(put("AES256"), "501 NotImplemented")).body, /encrypted-volume/);
  await plain.kill();
  await start("c", true);
  await until("AES256 is accepted", async () => (await put("AES256")).outcome === "200");
  for (const { headers } of [await put("AES256"), await wire.send("GET", "/vault/cat")]) assert.equal(headers[ENCRYPTION], "AES256");
  await answers(put("aws:kms"), "501 NotImplemented");
  const { body } = await answers(wire.send("GET", "/vault?encryption"), "200");
  assert.match(body, /AES256/);
  await answers(wire.send("PUT", "/vault?encryption", { body }), "200");
}

/** The nodes of one test. Each name keeps its folder and addresses across restarts. */
class Site {
  #addresses = {};

  constructor(t) {
    this.scope = Scope.of(t);
  }

  path(...names) {
    return join(this.scope.folder, ...names);
  }

  /** `settings` are variables without their prefix. */
  async spawn(name, settings) {
    this.#addresses[name] ??= { CLIENT_LISTEN: `127.0.0.1:${await freePort()}`, PEER_LISTEN: `127.0.0.1:${await freePort()}` };
    const all = { DATA_DIR: name, ...this.#addresses[name], ...settings };
    const variables = Object.fromEntries(Object.entries(all).map(([setting, value]) => [`HOLDFAST_${setting}`, value]));
    return { url: `http://${all.CLIENT_LISTEN}`, program: this.scope.spawn(name, binary, ["serve"], variables) };
  }

  /** Resolves to a ready node, with the root user's clients. */
  async start(name, settings) {
    const { url, program } = await this.spawn(name, settings);
    await untilServing(program, `${url}/minio/health/ready`);
    writeFileSync(this.path(`${name}.key`), settings.ROOT_PASSWORD, { mode: 0o600 });
    return {
      url,
      program,
      cli: new Cli(this.scope, binary, url, ["--endpoints-only", `--token-file=${name}.key`]),
      wire: new Wire(url, { accessKeyId: settings.ROOT_USER, secretAccessKey: settings.ROOT_PASSWORD }),
      kill() {
        program.kill("SIGKILL");
        return program.exited;
      },
    };
  }
}

describe("environment", { concurrency: true }, () => {
  test("weak or incomplete settings are refused", (t) => refusals(new Site(t)));
  test("a standalone node keeps its buckets and keys when the root password changes", (t) => standalone(new Site(t)));
  test("an imported key works, is sealed in a backup, and is restored", (t) => importedKey(new Site(t)));
  test("a cluster reports encryption only once every member declares it", (t) => encryption(new Site(t)));
});
