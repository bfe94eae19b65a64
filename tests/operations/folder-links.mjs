// A secured node with a user's folders, their links, and an independent reader of their archives.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, randomUUID } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";

export const RULES = `[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "share"]
`;
/** Python's reader checks each file's CRC as it extracts it. */
const EXTRACT = "import sys, zipfile; zipfile.ZipFile(sys.argv[1]).extractall(sys.argv[2])";

export const digest = (bytes) => createHash("sha256").update(bytes).digest("hex");

export class FolderLinks {
  static async start(t) {
    const links = new FolderLinks();
    links.scope = Scope.of(t);
    links.node = await Server.start(links.scope, "node", { secrets: await createSecrets(links.scope) });
    const issuer = new Issuer();
    await issuer.register(links.node.cli);
    await links.node.cli.run("bucket", "create", "b", await links.node.cli.file(RULES));
    links.ann = new Store({ bucket: "b", endpoints: links.node.url, token: issuer.token("ann") });
    links.scope.defer(() => links.ann.close());
    return links;
  }

  /** Stores `files` in one of Ann's folders. */
  async fill(folder, files) {
    for (const [name, body] of Object.entries(files)) await this.node.put(`b/users/ann/${folder}/${name}`, Buffer.from(body));
  }

  /** Makes Ann's link to one of her folders. It lists unless `options` say otherwise. */
  share(folder, options) {
    return this.ann.shares.createFolder(`users/ann/${folder}/`, { list: true, ...options });
  }

  /** Extracts an archive. Resolves to each file's digest by its path, and `null` by each empty folder's. */
  async extract(archive) {
    const root = join(this.scope.folder, randomUUID());
    mkdirSync(root);
    execFileSync("python3", ["-X", "utf8", "-c", EXTRACT, await this.node.cli.file(archive), root]);
    const found = {};
    for (const path of readdirSync(root, { recursive: true })) {
      const file = join(root, path);
      if (statSync(file).isFile()) found[path] = digest(readFileSync(file));
      else if (readdirSync(file).length === 0) found[`${path}/`] = null;
    }
    return found;
  }

  /** Downloads a folder's archive, and extracts it. */
  async download(url) {
    const response = await fetch(`${url}?download`);
    assert.equal(response.status, 200);
    return this.extract(Buffer.from(await response.arrayBuffer()));
  }
}

/** What `extract` gives for an archive of exactly these files and folder markers. */
export function extracted(files) {
  return Object.fromEntries(Object.entries(files).map(([path, body]) => [path, path.endsWith("/") ? null : digest(body)]));
}
