// A public bucket was closed at some time. No order of backups, rollbacks, damage and pruning lets a restore open it again.

import assert from "node:assert/strict";
import { appendFileSync, cpSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { Server, USER_RULES } from "../harness/server.mjs";
import { anonymousStatus, createSite, setBucket, snapshot } from "../mirror/sites.mjs";

/** Each history, and what an anonymous reader gets after its restore into a new cluster. */
const HISTORIES = [
  ["backUp replace backUp deleteBucket backUp restoreFirst", 401],
  ["backUp replace backUp backUp restoreFirst", 200],
  ["backUp snapshot close backUp damageSummary rollBack backUp restore", 401],
  ["backUp snapshot close backUp damageSettings rollBack backUp restoreFirst", 401],
  ["backUp close backUp damageSettings restoreFirst", 401],
  ["backUp backUp damageSettings backUp restore", 200],
  ["snapshot backUp close backUpBucket rollBack backUp restore", 401],
  ["backUp snapshot close backUp rollBack backUpBucket restoreFirst", 401],
  ["backUp snapshot close backUp rollBack backUpBucket restoreBucket", 401],
  ["snapshot close backUp rollBack backUp prune backUp prune restore", 401],
  ["backUp closeUnderOtherKey backUp restore", 401],
  ["closeWithRules backUp open backUp restoreFirst", 401],
  ["backUp copyFolder snapshot close backUp rollBack backUpToCopy backUp restore", 401],
  ["close backUp copyFolder useCopy open backUp restore", 200],
  ["backUp replace snapshot close backUp damageSummary rollBack backUp repair restore", 401],
  ["snapshot close backUp backUp damageSettings rollBack backUp damageSettings backUp restoreBucket", 401],
  ["snapshot close backUp rollBack backUp acceptRollback restore", 200],
];

for (const [history, expected] of HISTORIES) {
  test(`${history}: ${expected}`, async (t) => {
    const scope = Scope.of(t);
    let site = await createSite(scope, "source");
    await site.start();
    await Promise.all([setBucket(site, "pub", "public_read = true"), site.put("pub/file", "x")]);
    const generations = [];
    let warnings;
    const pathOf = (...names) => join(scope.folder, ...names);
    const backUp = async (...only) => generations.push((await site.json("backup", "backup", ...only)).generation);
    const damage = (file) => {
      const path = pathOf("backup/generations", generations.at(-1), file);
      const intact = readFileSync(path);
      appendFileSync(path, "damage");
      steps.repair = () => writeFileSync(path, intact);
    };
    const restore = async (...flags) => {
      await site.stop();
      site = await Server.start(scope, `new-${generations.length}`, { secrets: site.secrets });
      const { status, stderr } = await site.cli.attempt("restore", "backup", ...flags);
      assert.equal(status, 0, stderr);
      warnings = stderr;
    };
    const steps = {
      backUp,
      backUpBucket: () => backUp("pub"),
      close: () => setBucket(site, "pub", ""),
      closeWithRules: () => setBucket(site, "pub", USER_RULES),
      open: () => setBucket(site, "pub", "public_read = true"),
      copyFolder: () => cpSync(pathOf("backup"), pathOf("copy"), { recursive: true }),
      backUpToCopy: () => site.cli.run("backup", "copy"),
      useCopy() {
        renameSync(pathOf("backup"), pathOf("original"));
        renameSync(pathOf("copy"), pathOf("backup"));
      },
      async closeUnderOtherKey() {
        const other = await createSite(scope, "other");
        await other.start();
        await other.cli.run("restore", "backup");
        await setBucket(other, "pub", "");
        await other.cli.run("backup", "backup");
      },
      async deleteBucket() {
        await site.cli.run("rm", "pub/file");
        await site.cli.run("bucket", "delete", "pub");
      },
      async snapshot() {
        steps.rollBack = await snapshot(site);
      },
      damageSummary: () => damage("generation.json"),
      damageSettings: () => damage("settings.json"),
      prune: async () => assert.match((await site.cli.attempt("backup", "backup", "--prune", "--keep=1")).stderr, /stays.*--accept-rollback/),
      async acceptRollback() {
        await site.cli.run("backup", "backup", "--prune", "--keep=1", "--accept-rollback");
        assert.deepEqual((await site.json("backup", "backup", "--list")).map(({ era }) => era), [1]);
      },
      replace: restore,
      restore,
      restoreFirst: () => restore(`--generation=${generations[0]}`),
      restoreBucket: () => restore("pub"),
    };
    for (const step of history.split(" ")) await steps[step]();

    assert.equal((await site.object("GET", "pub/file")).text, "x");
    assert.equal(await anonymousStatus(site, "pub/file"), expected);
    assert.equal(/bucket pub gets/.test(warnings), expected === 401, warnings);
  });
}
