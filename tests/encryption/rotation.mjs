// The secrets files of docs/rotation.md, and an app that uses every kind of credential.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { snippets } from "../docs/markdown.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { assume } from "../s3/harness/sts.mjs";
import { Wire } from "../s3/harness/wire.mjs";
import { secret } from "./folders.mjs";

export const [, LEARN, SWITCH, FINISH] = snippets("docs/rotation.md", "Rotate the secrets by hand", ["sh", "toml", "toml", "toml"]);
const [FILE, OWNED] = ["users/ann/cat", "shared/cat"];
const RULES = `allow = [
  { prefix = "users/{sub}/", verbs = ["read", "list", "create", "replace", "share", "grant"] },
  { prefix = "shared/", verbs = ["create"] },
  { prefix = "shared/", verbs = ["read", "share"], owner = true },
]`;

export const generation = () => ({ DATA: secret(), PEER: secret(), ADMIN: secret() });

/** A `Server`'s `secrets` at one step from `OLD` to `NEW`. */
export function secretsAt(scope, step, NEW, OLD) {
  const [path, adminKey] = [join(scope.folder, secret()), (step === LEARN ? OLD : NEW).ADMIN];
  writeFileSync(path, step.replace(/(OLD|NEW)_(\w+)/g, (_, age, name) => ({ OLD, NEW })[age][name]));
  writeFileSync(`${path}.key`, adminKey);
  return { adminKey, serveFlag: `--secrets-file=${path}`, cliFlag: `--token-file=${path}.key` };
}

// A probe takes a node, and resolves to whether its credential reads the file there. Any answer but that or a denial throws.
function isRead({ status, text }) {
  assert(text === "meow" || /^40[13]|^400 InvalidToken/.test(status), `${status} ${text}`);
  return text === "meow";
}
const byToken = (token) => (node) => node.object("GET", `app/${FILE}`, { token }).then(isRead);
const byUrl = (url) => (node) => node.request("GET", url.replace(new URL(url).origin, ""), { token: null }).then(isRead);
const byS3 = (credentials) => (node) => new Wire(node.url, credentials).send("GET", `/app/${FILE}`).then(({ outcome, body }) => isRead({ status: outcome, text: body }));

export async function assertProbes(node, probes, expected) {
  for (const [name, probe] of Object.entries(probes)) assert.equal(await probe(node), expected, `${name} at ${node.name}`);
}

export function isSignedWith(hookSecret, { headers, body }) {
  const hmac = createHmac("sha256", Buffer.from(hookSecret.replace("whsec_", ""), "base64"));
  return headers["webhook-signature"].includes(hmac.update(`${headers["webhook-id"]}.${headers["webhook-timestamp"]}.${body}`).digest("base64"));
}

export class App {
  issuer = new Issuer();

  static async create(node) {
    const [app, { cli }, imported] = [new App(), node, { accessKeyId: "imported", secretAccessKey: secret() }];
    await cli.run("bucket", "create", "app", await cli.file(RULES));
    await app.issuer.register(cli);
    await cli.run("key", "create", "imported", "--access-key-id=imported", "--secret-file", await cli.file(imported.secretAccessKey));
    const ann = app.store(node, "ann");
    for (const key of [FILE, OWNED]) {
      await ann.put(key, "meow");
      await ann.shares.create(key);
    }
    app.grant = await ann.grants.create("users/ann/", { to: { user: "bob" }, role: "viewer" });
    /** The probes that outlast a rotation. */
    app.lasting = { jwt: byToken(app.issuer.token("ann")), imported: byS3(imported), grant: byToken(`hfa_app_${app.grant.id}_${app.issuer.token("bob")}`) };
    return app;
  }

  store(node, user) {
    const store = new Store({ endpoints: node.url, endpointsOnly: true, bucket: "app", token: this.issuer.token(user) });
    node.scope.defer(() => store.close());
    return store;
  }

  /** Resolves to probes that depend on the node's first data key. */
  async issue(node, name) {
    const [ann, { id, token }] = [this.store(node, "ann"), await node.json("key", "create", name)];
    const [key, links] = [{ accessKeyId: id, secretAccessKey: token }, await ann.shares.list("")];
    return {
      bearer: byToken(token),
      s3: byS3(key),
      keySession: byS3(await assume(node.url, key)),
      userSession: byS3(await assume(node.url, this.issuer.token("ann"))),
      signed: byUrl(await ann.signedUrl(FILE)),
      signedByOwner: byUrl(await ann.signedUrl(OWNED)),
      signer: byUrl((await ann.signer("users/ann/")).url(FILE)),
      link: byUrl(links.find((link) => link.key === FILE).url),
      ownersLink: byUrl(links.find((link) => link.key === OWNED).url),
    };
  }
}
