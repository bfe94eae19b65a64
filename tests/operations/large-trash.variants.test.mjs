// A user's trash that is larger than one page, and than the user's rate.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, Server } from "../harness/server.mjs";

const KEYS = 2000;
const SETTINGS = `trash = "30d"
[[allow]]
prefix = "users/{sub}/"
verbs = ["list", "read", "history"]`;

test("a user lists a trash of 2,000 keys at the default page size", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const issuer = new Issuer();
  await issuer.register(node.cli);
  await node.cli.run("bucket", "create", "b", await node.cli.file(SETTINGS));
  await forEachNumber(KEYS, (number) => node.put(`b/users/ann/${number}`, "x"));
  await node.cli.run("rm", "-r", "b/users/ann/");

  const ann = await node.cliOf(issuer.token("ann"));
  assert.equal((await ann.json("trash", "list", "b/users/ann/")).length, KEYS);
});
