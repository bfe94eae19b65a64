// Holdfast or MinIO, started by the same command line, with MinIO's client.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { S3 } from "@aws-sdk/client-s3";

import { freePort } from "../../harness/ports.mjs";
import { Scope } from "../../harness/scope.mjs";
import { binary } from "../../harness/settings.mjs";
import { untilServing, within } from "../../harness/wait.mjs";
import { isolateClients } from "../harness/clients.mjs";
import { REGION, Wire } from "../harness/wire.mjs";

export const secretOf = (name) => `${name}-password`;
export const policy = (...Statement) => JSON.stringify({ Version: "2012-10-17", Statement });

/** A statement. `actions` and `resources` are words without their usual prefixes. */
export function allow(actions, resources, more) {
  const list = (start, words) => words.split(" ").map((word) => start + word);
  return { Effect: "Allow", Action: list("s3:", actions), Resource: list("arn:aws:s3:::", resources), ...more };
}

export class Store {
  /** It ends with the test `t`. */
  static async start(t, variables = {}, command = binary) {
    for (const name of Object.keys(process.env)) if (/^(MC|MINIO)_|_proxy$/i.test(name)) delete process.env[name];
    isolateClients();
    const store = Object.assign(new Store(), { scope: Scope.of(t), address: `127.0.0.1:${await freePort()}`, variables, command });
    await store.restart();
    return store;
  }

  /** MINIO_CI_CD lets it use a folder on the root disk. */
  static startMinio(t) {
    return Store.start(t, { MINIO_BROWSER: "off", MINIO_UPDATE: "off", MINIO_CI_CD: "1" }, "minio-server");
  }

  get url() {
    return `http://${this.address}`;
  }

  async restart(folder = "data") {
    this.program?.kill("SIGKILL");
    await this.program?.exited;
    const variables = { HOME: this.scope.folder, MINIO_ROOT_USER: "owner", MINIO_ROOT_PASSWORD: secretOf("owner"), ...this.variables };
    this.program = this.scope.spawn(this.command, this.command, ["server", `--address=${this.address}`, folder], variables);
    await untilServing(this.program, `${this.url}/minio/health/cluster`);
  }

  wire(name = "owner", secret = secretOf(name)) {
    return new Wire(this.url, { accessKeyId: name, secretAccessKey: secret });
  }

  /** The outcome of a request such as "GET /bucket/key". */
  async outcome(name, request, options) {
    return (await this.wire(name).send(...request.split(" "), options)).outcome;
  }

  /** Opens a stream of events, anonymously if there is no `wire`. */
  async listen(wire, path, prefix = "", session = {}) {
    const query = { events: "s3:ObjectCreated:Put", prefix };
    const signer = wire && (await new S3({ endpoint: this.url, region: REGION, credentials: { ...wire.credentials } }).config.signer());
    const signed = await signer?.sign({ method: "GET", path, query, headers: { host: this.address, ...session } });
    return fetch(`${this.url}${path}?${new URLSearchParams(query)}`, { headers: { ...signed?.headers, connection: "close" } });
  }

  /** Writes a file in the working folder, and returns its name. */
  file(text, name = randomUUID()) {
    writeFileSync(join(this.scope.folder, name), text);
    return name;
  }

  /** Starts a shell script, in which the alias `s` is this store, as `name`. */
  spawn(script, name = "owner") {
    const variables = { HOME: this.scope.folder, MC_UPDATE: "off", MC_HOST_s: `http://${name}:${secretOf(name)}@${this.address}` };
    return this.scope.spawn(script, "sh", ["-ec", script.replaceAll(/\bmc /g, "minio-client ")], variables);
  }

  /** The output of a script that must succeed. */
  async run(script, name) {
    const program = this.spawn(script, name);
    assert.equal(await within(300_000, script, program.exited), 0, `${script}\n${program.stdout}${program.stderr}`);
    return program.stdout;
  }

  /** The records of a command with `--json`. */
  async json(command) {
    return records(await this.run(`${command} --json`));
  }

  async refuses(command, reason, name) {
    assert.match(await this.run(`! ${command} 2>&1`, name), reason);
  }

  async putPolicy(name, body) {
    const answer = await this.wire().send("PUT", `/minio/admin/v3/add-canned-policy?name=${name}`, { body });
    assert.equal(answer.outcome, "200", `${this.command}: ${answer.body} ${body}`);
  }

  addUser(name, policies) {
    return this.run(`mc admin user add s ${name} ${secretOf(name)}; mc admin policy attach s ${policies} --user ${name}`);
  }

  addService(name, user, flags = "") {
    return this.run(`mc admin user svcacct add s ${user} --access-key ${name} --secret-key ${secretOf(name)} ${flags}`);
  }
}

/** The complete lines of JSON. */
export const records = (text) => (text.match(/^ *\{.*\n/gm) ?? []).map((line) => JSON.parse(line));
