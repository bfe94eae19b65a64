// A node of the binary under test, with its operator's tools: the command line, HTTP requests, metrics and the log.

import assert from "node:assert/strict";

import { Cli } from "./cli.mjs";
import { StorageNode } from "./cluster.mjs";
import { freePort } from "./ports.mjs";
import { bearer } from "./secured-node.mjs";
import { binary } from "./settings.mjs";
import { until, within } from "./wait.mjs";

export const MIB = 1 << 20;
export const USER_RULES = `[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "create", "replace", "delete"]
`;

/** Asserts that a command has failed for the reason `pattern`. */
export function assertFails({ name, status, stderr }, pattern, exitCode = 1) {
  assert.match(stderr, pattern, name);
  assert.equal(status, exitCode, `${name}: ${stderr}`);
}

export class Server extends StorageNode {
  #peerPort;

  /** Without `secrets` it is open. */
  static async create(scope, name, { secrets, flags = [] } = {}) {
    return new Server(scope, name, [await freePort(), await freePort()], secrets, flags);
  }

  static async start(scope, name, options) {
    const server = await Server.create(scope, name, options);
    await server.start();
    return server;
  }

  constructor(scope, name, [port, peerPort], secrets, flags) {
    super(scope, name, port, flags);
    this.secrets = secrets;
    this.#peerPort = peerPort;
  }

  get cli() {
    return new Cli(this.scope, binary, this.url, this.secrets ? [this.secrets.cliFlag] : []);
  }

  /** The command line of the caller with this bearer token. */
  async cliOf(token) {
    return new Cli(this.scope, binary, this.url, [`--token-file=${await this.cli.file(token)}`]);
  }

  spawn(binary, ...flags) {
    if (this.secrets) flags.push(this.secrets.serveFlag);
    return super.spawn(binary, `--peer-listen=127.0.0.1:${this.#peerPort}`, "--log-format=json", ...flags);
  }

  /** Starts it, and asserts that it exits for the reason `pattern`. */
  async assertRefusesToStart(pattern) {
    const program = this.spawn();
    assert.notEqual(await within(60_000, `${this.name}, which should refuse to start,`, program.exited), 0);
    assert.match(program.stderr, pattern);
  }

  /** Runs a command that must succeed, with `--json`. */
  json(...args) {
    return this.cli.json(...args);
  }

  /** As the admin, unless `token` is given. `null` is anonymous. */
  async request(method, path, { token = this.secrets?.adminKey, headers, body } = {}) {
    const response = await fetch(this.url + path, { method, body, headers: { ...bearer(token), ...headers } });
    const bytes = Buffer.from(await response.arrayBuffer());
    return { status: response.status, headers: response.headers, bytes, text: bytes.toString() };
  }

  /** `name` is `BUCKET/KEY`. */
  object(method, name, options) {
    const slash = name.indexOf("/");
    return this.request(method, `/o/${name.slice(0, slash)}/${encodeURIComponent(name.slice(slash + 1))}`, options);
  }

  async put(name, body, headers) {
    const { status, text } = await this.object("PUT", name, { body, headers });
    assert.equal(status, 200, `PUT ${name}: ${text}`);
  }

  /** Everything that a listing tells of a bucket's objects, but for their versions. */
  async list(bucket) {
    const objects = [];
    for (let token = ""; token !== null; ) {
      const { status, text } = await this.request("GET", `/o/${bucket}?page_token=${encodeURIComponent(token)}`);
      assert.equal(status, 200, text);
      const page = JSON.parse(text);
      objects.push(...page.objects.map(({ version: _, ...rest }) => rest));
      token = page.next_page_token;
    }
    return objects;
  }

  async metric(name) {
    const { text } = await this.request("GET", "/metrics");
    return Number(text.match(new RegExp(`^holdfast_${name} (\\S+)$`, "m"))?.[1]);
  }

  /** The complete lines that the current process has logged. */
  log() {
    const lines = this.program.stderr.split("\n").slice(0, -1);
    return lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line));
  }

  /** Resolves to the first line that `isWanted`. */
  async untilLogged(isWanted) {
    await until(`${this.name} logs ${isWanted}`, () => this.log().some(isWanted));
    return this.log().find(isWanted);
  }
}

/** Starts `count` nodes that share a registry, and waits until all partitions are healthy. */
export async function startServers(scope, count, { secrets, flags = ["--registry-dir=registry"] } = {}) {
  const servers = [];
  for (let number = 1; number <= count; number++) {
    const quick = ["--stop-grace-s=0", "--join-delay-s=1", "--wave=1024", `--bootstrap-nodes=${count}`];
    servers.push(await Server.create(scope, `node-${number}`, { secrets, flags: [...quick, ...flags] }));
  }
  await startAll(servers);
  return servers;
}

export async function startAll(servers) {
  await Promise.all(servers.map((server) => server.start()));
  await servers[0].cli.run("cluster", "wait", `--nodes=${servers.length}`, "--timeout=3m");
}

export const stopAll = (servers) => Promise.all(servers.map((server) => server.stop()));

/** Calls `action` for each number below `count`, `width` at a time. */
export async function forEachNumber(count, action, width = 16) {
  let next = 0;
  const worker = async () => {
    while (next < count) await action(next++);
  };
  await Promise.all(Array.from({ length: width }, worker));
}
