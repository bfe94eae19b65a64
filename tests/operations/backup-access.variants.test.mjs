// A restore takes withdrawals of access from later generations, also under another data key, but no rule that deletes.

import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";
import { anonymousStatus, createSite, setBucket, startSites } from "../mirror/sites.mjs";

test("a restored bucket is as private as in a later generation, without that one's expiry rule", async (t) => {
  const [source, target] = await startSites(Scope.of(t));
  await setBucket(source, "docs", "public_read = true");
  await source.put("docs/file", "x");
  const { generation } = await source.json("backup", "backup");
  await setBucket(source, "docs", '[[expire]]\nafter = "1d"');
  await source.cli.run("backup", "backup");

  await target.cli.run("restore", "backup", `--generation=${generation}`);
  assert.equal(await anonymousStatus(target, "docs/file"), 401);
  assert.doesNotMatch(await target.cli.run("bucket", "show", "docs"), /expire/);
  assert.equal((await target.object("GET", "docs/file")).text, "x");
});

test("an issuer that a cluster with another data key has deleted is not restored", async (t) => {
  const scope = Scope.of(t);
  const source = await createSite(scope, "source");
  const successor = await createSite(scope, "successor");
  await Promise.all([source.start(), successor.start()]);
  // Unlike a shared secret, a public key can be restored under any data key.
  const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const keyFile = await source.cli.file(publicKey.export({ type: "spki", format: "pem" }));
  for (const name of ["deleted", "kept"]) {
    await source.cli.run("issuer", "set", name, `--url=${source.url}/${name}`, "--audience=app", `--public-key-file=${keyFile}`);
  }
  await source.put("docs/file", "x");
  const { generation } = await source.json("backup", "backup");
  await successor.cli.run("restore", "backup");
  await successor.cli.run("issuer", "delete", "deleted");
  await successor.cli.run("backup", "backup");

  const target = await Server.start(scope, "target", { secrets: successor.secrets });
  await target.cli.run("restore", "backup", `--generation=${generation}`);
  assert.deepEqual((await target.json("issuer", "list")).map(({ name }) => name), ["kept"]);
});
