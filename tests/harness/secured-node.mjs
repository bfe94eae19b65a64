// One secured node on loopback with default limits, a bucket with a folder for each user, and ways to reach it.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { request } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTcp } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { connect as connectTls } from "node:tls";

import { Cli } from "./cli.mjs";
import { createSecrets, StorageNode } from "./cluster.mjs";
import { Issuer } from "./issuer.mjs";
import { freePort } from "./ports.mjs";
import { until, within } from "./wait.mjs";

export const BUCKET = "photos";
/** The folder in which anonymous callers have a user's rights. */
export const PUBLIC_FOLDER = "public/";
export const OBJECT_BYTES_MAX = 40 << 20;

const HOST = "127.0.0.1";
const REQUEST_TIMEOUT_MS = 60_000;
const RULES = `max_size = ${OBJECT_BYTES_MAX}

[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "create", "replace", "delete", "share", "history", "purge", "grant"]

[[allow]]
prefix = "${PUBLIC_FOLDER}"
anonymous = true
verbs = ["read", "list", "create", "replace", "delete"]
`;

export const bearer = (token) => (token ? { authorization: `Bearer ${token}` } : {});

export class SecuredNode {
  issuer = new Issuer();

  /** `advertise` is the URL that clients are sent to, and `more` are further flags. The node's log is JSON, in `program.stderr`. */
  static async start(scope, binary, { tls = false, port, advertise, more = [] } = {}) {
    const secrets = await createSecrets(scope, "keys", binary);
    const ca = tls ? await readFile(join(scope.folder, "keys/ca.pem"), "utf8") : undefined;
    const node = new SecuredNode(port ?? (await freePort()), ca);
    node.adminKey = secrets.adminKey;

    const flags = [`--peer-listen=${HOST}:${await freePort()}`, secrets.serveFlag, "--log-format=json"];
    flags.push(...more);
    if (tls) flags.push("--tls-cert=keys/cert.pem", "--tls-key=keys/key.pem");
    if (advertise) flags.push(`--client-advertise=${advertise}`);
    node.program = new StorageNode(scope, "node", node.port, flags).spawn(binary);
    await until("the node is ready", async () => {
      assert.equal(node.program.status, undefined, node.program.stderr);
      return (await node.request("GET", "/readyz").catch(() => undefined))?.status === 200;
    });

    node.cli = new Cli(scope, binary, node.url, [secrets.cliFlag, "--ca=keys/ca.pem"]);
    await node.cli.run("bucket", "create", BUCKET, await node.cli.file(RULES));
    await node.issuer.register(node.cli);
    return node;
  }

  /** Enough to send requests to a running node, as from another thread. Without a `ca`, it has no TLS. */
  constructor(port, ca) {
    this.port = port;
    this.ca = ca;
    this.url = `${ca ? "https" : "http"}://${HOST}:${port}`;
  }

  /** A new connection for the ALPN `protocol`. `port` may be that of a link to the node. */
  connect(protocol = "http/1.1", port = this.port) {
    const address = { host: HOST, port };
    return (this.ca ? connectTls({ ...address, ca: this.ca, ALPNProtocols: [protocol] }) : connectTcp(address)).setNoDelay();
  }

  /** A new HTTP/2 connection. Its errors also reach its streams, where callers handle them. */
  session({ port, ...options } = {}) {
    const createConnection = () => this.connect("h2", port);
    return connectHttp2(this.url, { createConnection, maxSessionMemory: 4096, ...options }).on("error", () => {});
  }

  /** One HTTP/1.1 request, never retried. It has its own connection, unless `socket` is given, which then stays open. */
  async request(method, path, { token, body, socket } = {}) {
    const connection = socket ?? this.connect();
    const headers = { host: `${HOST}:${this.port}`, connection: socket ? "keep-alive" : "close", ...bearer(token) };
    const answer = new Promise((resolve, reject) => {
      request({ method, path, headers, createConnection: () => connection }, resolve).on("error", reject).end(body);
    }).then(async (response) => ({ status: response.statusCode, body: await buffer(response) }));
    try {
      return await within(REQUEST_TIMEOUT_MS, `${method} ${path}`, answer);
    } finally {
      if (!socket) connection.destroy();
    }
  }

  /** Stores an object with the admin key, which uses up no user's rate. */
  async put(key, body, socket) {
    const response = await this.request("PUT", `/o/${BUCKET}/${key}`, { token: this.adminKey, body, socket });
    assert.equal(response.status, 200, `PUT ${key}: ${response.body}`);
  }

  /** Creates an access key for all objects, and resolves to its id. */
  async createKey() {
    const { status, stderr } = await this.cli.attempt("key", "create", "app");
    assert.equal(status, 0, stderr);
    return stderr.match(/created key (\S+);/)[1];
  }

  /** Resolves to a function that gives a metric's samples as `[labels, value]`, where `labels` is the text in braces. */
  async metrics(socket) {
    const { status, body } = await this.request("GET", "/metrics", { token: this.adminKey, socket });
    assert.equal(status, 200, `GET /metrics: ${body}`);
    const samples = [...body.toString().matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)];
    return (name) => samples.filter((sample) => sample[1] === name).map((sample) => [sample[2] ?? "", Number(sample[3])]);
  }
}
