// A secured node whose users share folders of the bucket `b` from the command line.

import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";

export const ALL_VERBS = '["read", "list", "create", "replace", "delete", "share", "grant"]';

export const idsOf = (rows) => rows.map(({ id }) => id).sort();

export class Drive {
  issuer = new Issuer();

  /** It ends with the test `t`. `ann` and `bob` are those users' command lines. */
  static async start(t, settings) {
    const scope = Scope.of(t);
    const drive = new Drive();
    const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    await Promise.all([drive.issuer.register(node.cli), node.cli.run("bucket", "create", "b", await node.cli.file(settings))]);
    for (const user of ["ann", "bob"]) drive[user] = await node.cliOf(drive.issuer.token(user));
    return Object.assign(drive, { scope, node });
  }

  /** Stores files as the admin. Each holds its own key. */
  async fill(...keys) {
    for (const key of keys) await this.node.put(`b/${key}`, key);
  }

  async keysUnder(prefix) {
    return (await this.node.list("b")).map(({ key }) => key).filter((key) => key.startsWith(prefix));
  }

  /** The bearer token with which `user` uses a grant. */
  through({ id }, user, bucket = "b") {
    return `hfa_${bucket}_${id}_${this.issuer.token(user)}`;
  }

  /** Resolves to the file's text, or the status of the refusal. */
  async read(grant, user, key) {
    const { status, text } = await this.node.object("GET", `b/${key}`, { token: this.through(grant, user) });
    return status === 200 ? text : status;
  }
}

/** Resolves to the text behind a link, or the status of the refusal. */
export async function follow(url) {
  const response = await fetch(url);
  const text = await response.text();
  return response.status === 200 ? text : response.status;
}
