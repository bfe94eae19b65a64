// A restore hides no object, publishes none unasked, and says where a lock or an ACL differs.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Link } from "../harness/link.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { answers } from "../s3/harness/objects.mjs";
import { Wire } from "../s3/harness/wire.mjs";

test("restores", async (t) => {
  const scope = Scope.of(t);
  const secrets = await createSecrets(scope);
  const [source, target] = await Promise.all(["source", "target"].map((name) => Server.start(scope, name, { secrets })));
  const configure = async ({ cli }, bucket, config) => cli.run("bucket", "set", bucket, await cli.file(config));
  const read = async (server, name, options) => {
    const { status, text } = await server.object("GET", name, options);
    return status === 200 ? text : status;
  };
  const backUp = (bucket) => source.cli.run("backup", bucket, bucket);

  await t.test("a file that was undeleted after the backup stays", async () => {
    await source.put("undeleted/k", "from before versioning");
    await configure(source, "undeleted", 'trash = "30d"');
    await source.cli.run("rm", "undeleted/k");
    await backUp("undeleted");
    await source.cli.run("trash", "undelete", "undeleted/k");
    for (const flags of [["--dry-run"], [], ["--overwrite"]]) {
      const { status, stdout, stderr } = await source.cli.attempt("restore", "undeleted", ...flags);
      assert.equal(status, 0, stderr);
      assert.match(stdout, /restored? 0 objects/);
      assert.match(stderr, /undeleted\/k .*its object in the cluster stays/);
      assert.equal(await read(source, "undeleted/k"), "from before versioning");
    }
  });

  await t.test("a history that a restore has left unfinished ends deleted, and can then be undeleted", async () => {
    await configure(source, "resumed", "versioning = true");
    await source.put("resumed/k", "deleted");
    await source.cli.run("rm", "resumed/k");
    await backUp("resumed");
    // A marker has the empty body.
    const bodies = readdirSync(join(scope.folder, "resumed"), { recursive: true });
    const empty = join(scope.folder, "resumed", bodies.find((path) => /1349b9f5f9a1a6a0404dea36dcc949/.test(path)));
    renameSync(empty, join(scope.folder, "aside"));
    assertFails(await target.cli.attempt("restore", "resumed"), /1 objects cannot be restored/);
    assert.equal(await read(target, "resumed/k"), "deleted");

    renameSync(join(scope.folder, "aside"), empty);
    assert.equal((await target.json("restore", "resumed")).restored, 1);
    assert.equal(await read(target, "resumed/k"), 404);
    await target.cli.run("trash", "undelete", "resumed/k");
    await target.cli.run("restore", "resumed");
    assert.equal(await read(target, "resumed/k"), "deleted");
  });

  await t.test("files that were private stay out of a bucket that is public now, until --publish", async () => {
    await configure(source, "opened", '[[allow]]\nprefix = "open/"\nanonymous = true\nverbs = ["read"]');
    for (const key of ["open/logo", "payroll"]) await source.put(`opened/${key}`, key);
    await backUp("opened");
    for (const key of ["open/logo", "payroll"]) await source.cli.run("rm", `opened/${key}`);
    await configure(source, "opened", "public_read = true");
    for (const flags of [["--dry-run"], []]) {
      assertFails(await source.cli.attempt("restore", "opened", ...flags), /1 objects of bucket opened are left out.*--publish/);
    }
    assert.equal(await read(source, "opened/open/logo", { token: null }), "open/logo");
    assert.equal(await read(source, "opened/payroll"), 404);
    await source.cli.run("restore", "opened", "--publish");
    assert.equal(await read(source, "opened/payroll", { token: null }), "payroll");
  });

  await t.test("files stay out of a folder that was shared after the backup", async () => {
    for (const key of ["old/kept", "reused/secret"]) await source.put(`linked/${key}`, key);
    await source.cli.run("share", "folder", "linked/old/");
    await backUp("linked");
    for (const key of ["old/kept", "reused/secret"]) await source.cli.run("rm", `linked/${key}`);
    await source.put("linked/reused/flyer", "flyer");
    await source.cli.run("share", "folder", "linked/reused/");
    assertFails(await source.cli.attempt("restore", "linked"), /1 objects of bucket linked are left out.*later link/);
    assert.deepEqual([await read(source, "linked/old/kept"), await read(source, "linked/reused/secret")], ["old/kept", 404]);
  });

  await t.test("a deleted file with a public ACL is not restored without its marker", async () => {
    await configure(source, "acls", "versioning = true\nobject_acls = true");
    const { id, token } = await source.json("key", "create", "s3", "--role=admin");
    const wire = new Wire(source.url, { accessKeyId: id, secretAccessKey: token });
    await answers(wire.send("PUT", "/acls/k", { body: "withdrawn", headers: { "x-amz-acl": "public-read" } }), "200");
    await source.cli.run("rm", "acls/k");
    await backUp("acls");
    await configure(target, "acls", "versioning = true\nobject_acls = true\npublic_read = true");
    assert.equal((await target.json("restore", "acls")).restored, 2);
    assert.equal(await read(target, "acls/k", { token: null }), 404);
  });

  await t.test("a bucket that becomes private during its backup is restored private", async () => {
    await source.put("aaa-slow/large", randomBytes(4 * MIB));
    await configure(source, "closing", "public_read = true");
    const link = await Link.open(scope, source.port);
    link.down.bitsPerSecond = 4e6;
    const backup = scope.spawn("backup", binary, ["backup", "whole", `--endpoint=${link.url}`, "--endpoints-only", secrets.cliFlag]);
    await until("the backup reads the first bucket", () => link.down.bytes > 100_000);
    backup.kill("SIGSTOP");
    await configure(source, "closing", "");
    await source.put("closing/secret", "secret");
    link.down.bitsPerSecond = Infinity;
    backup.kill("SIGCONT");
    assert.equal(await backup.exited, 0, backup.stderr);
    assert.match(backup.stderr, /bucket closing has withdrawn access during the backup/);
    await target.cli.run("restore", "whole", "closing");
    assert.deepEqual([await read(target, "closing/secret"), await read(target, "closing/secret", { token: null })], ["secret", 401]);
  });

  await t.test("a later generation's legal holds are named, and --overwrite places them on the same versions", async () => {
    const versionsAt = (server) => server.json("versions", "list", "held/k");
    await configure(source, "held", "[lock]");
    for (const body of ["old", "new"]) await source.put("held/k", body);
    await backUp("held");
    await target.cli.run("restore", "held");
    for (const { version_id } of await versionsAt(source)) await source.cli.run("versions", "lock", "held/k", version_id, "--hold");
    await backUp("held");

    const { stderr } = await target.cli.attempt("restore", "held");
    assert.equal(stderr.match(/held\/k .*lacks the backup's legal hold/g)?.length, 2, stderr);
    for (const flags of [["--dry-run"], []]) assert.match(await target.cli.run("restore", "held", "--overwrite", ...flags), /restored? 2 objects/);
    const holdsAt = async (server) => (await versionsAt(server)).map(({ version_id, legal_hold }) => [version_id, legal_hold]);
    assert.deepEqual(await holdsAt(target), await holdsAt(source));
    assert.equal((await target.json("restore", "held")).unchanged, 2);
  });
});
