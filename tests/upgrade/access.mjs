// Rules, an issuer, access keys and signed URLs made by the released version, and what each must allow and refuse.

import assert from "node:assert/strict";

import { Issuer } from "../harness/issuer.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { until } from "../harness/wait.mjs";
import { BUCKET } from "./version.mjs";

export const QUOTA_BYTES = 4 << 20;
export const PUBLIC_KEY = "public/note";

const PRIVATE_KEY = "users/ann/note";
const NOTE = "written before the upgrade";
/** The load runs as the app, under a quota that it cannot reach. */
const RULES = `[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "create", "replace", "delete"]
quota = ${QUOTA_BYTES}

[[allow]]
prefix = ""
claims = { role = ["app"] }
verbs = ["read", "list", "create", "replace", "delete"]
quota = "50Gi"

[[allow]]
prefix = "public/"
anonymous = true
verbs = ["read"]
`;

/** One plain request to `node`, never retried. `key` may have a query. */
export async function ask(node, token, method, key, body) {
  const response = await fetch(`${node.url}/o/${BUCKET}/${key}`, { method, body, headers: bearer(token) });
  return { status: response.status, text: await response.text() };
}

export class Access {
  issuer = new Issuer();
  /** A JWT for the package, and an access key for the CLI. */
  appCredentials;
  /** Each is a description, the status that it must get, and the arguments of `ask` after the node. */
  #cases;

  static async create(released, nodes) {
    const [access, cli] = [new Access(), released.cli(nodes)];
    await cli.run("bucket", "create", BUCKET, await cli.file(RULES));
    await access.issuer.register(cli);
    for (const key of [PRIVATE_KEY, PUBLIC_KEY]) await cli.put(`${BUCKET}/${key}`, NOTE);

    const app = await createKey(cli, "app", "--bucket", BUCKET);
    const reader = await createKey(cli, "reader", "--bucket", BUCKET, "--prefix", "users/", "--verbs", "read");
    const revoked = await createKey(cli, "revoked");
    access.appCredentials = { token: access.issuer.token("app", { role: "app" }), tokenFile: await cli.file(app.token) };

    const [ann, bob] = ["ann", "bob"].map((sub) => access.issuer.token(sub));
    const sign = async (token, key, options) => key + new URL(await released.store(nodes, { token }).signedUrl(key, options)).search;
    const { version } = await released.store(nodes).head(PRIVATE_KEY);
    const usersUrl = await sign(ann, PRIVATE_KEY);
    access.#cases = [
      ["the owner reads", 200, ann, "GET", PRIVATE_KEY],
      ["another user reads", 403, bob, "GET", PRIVATE_KEY],
      ["an anonymous caller reads", 401, undefined, "GET", PRIVATE_KEY],
      ["an anonymous caller reads a public object", 200, undefined, "GET", PUBLIC_KEY],
      ["a key reads", 200, reader.token, "GET", PRIVATE_KEY],
      ["a key for reading deletes", 403, reader.token, "DELETE", PRIVATE_KEY],
      ["a revoked key reads", 401, revoked.token, "GET", PRIVATE_KEY],
      ["a user's URL reads", 200, undefined, "GET", usersUrl],
      ["a user's URL with a version reads", 200, undefined, "GET", await sign(ann, PRIVATE_KEY, { version })],
      ["a URL for reading deletes", 403, undefined, "DELETE", usersUrl],
      ["a user's URL uploads", 200, undefined, "PUT", await sign(ann, "users/ann/inbox", { verbs: ["create", "replace"] }), NOTE],
      ["a key's URL reads", 200, undefined, "GET", await sign(reader.token, PRIVATE_KEY)],
      ["a revoked key's URL reads", 401, undefined, "GET", await sign(revoked.token, PRIVATE_KEY)],
    ];
    await cli.run("key", "revoke", revoked.id);
    return access;
  }

  async check(nodes) {
    for (const node of nodes) {
      for (const [description, expected, ...request] of this.#cases) {
        const { status, text } = await ask(node, ...request);
        assert.equal(status, expected, `${description} at ${node.name}: ${status} ${text}`);
        if (status === 200 && request[1] === "GET") assert.equal(text, NOTE);
      }
    }
  }

  /** Creates and revokes a key through `upgraded`, which rewrites all settings. Every node must still understand them. */
  async checkRevocation(current, upgraded, nodes) {
    const cli = current.cli([upgraded]);
    const { id, token } = await createKey(cli, "temporary");
    const allAnswer = async (status) => (await Promise.all(nodes.map((node) => ask(node, token, "GET", PRIVATE_KEY)))).every((answer) => answer.status === status);
    await until("every node accepts the new key", () => allAnswer(200));
    await cli.run("key", "revoke", id);
    await until("every node refuses the revoked key", () => allAnswer(401));
    await this.check(nodes);
  }
}

async function createKey(cli, name, ...flags) {
  const { status, stdout, stderr } = await cli.attempt("key", "create", name, ...flags);
  assert.equal(status, 0, stderr);
  return { id: stderr.match(/created key (\S+);/)[1], token: stdout.trim() };
}
