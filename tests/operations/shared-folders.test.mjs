// The commands that delete, rename, change and restore sharing.

import assert from "node:assert/strict";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { assertFails } from "../harness/server.mjs";
import { phonePhoto, sharp } from "../images/pictures.mjs";
import { Wire } from "../s3/harness/wire.mjs";
import { ALL_VERBS, Drive, follow, idsOf } from "./drive.mjs";

const SETTINGS = `trash = "30d"
allow = [
  { prefix = "{sub}/", verbs = ${ALL_VERBS} },
  { prefix = "team/", verbs = ${ALL_VERBS}, claims = { sub = ["ann", "bob"] } },
  { prefix = "pictures/", verbs = ${ALL_VERBS}, types = ["image/*"] },
  { prefix = "small/", verbs = ${ALL_VERBS}, quota = "100Ki" },
  { prefix = "common/", verbs = ["read", "list", "create"] },
  { prefix = "common/", verbs = ["replace", "delete"], owner = true },
]`;

test("shared folders", async (t) => {
  const drive = await Drive.start(t, SETTINGS);
  for (const part of [ofBackups, ofDeletes, ofRenames, ofRefusedRenames, ofRolesAndSizes]) await part(t, drive);
});

async function ofBackups(t, drive) {
  const { scope, node, ann } = drive;

  await t.test("a backup holds links, and only restore --links revives them", async () => {
    await drive.fill("ann/saved/a", "bob/unshared");
    await node.json("backup", "backup-without-links");
    assert.match((await node.cli.attempt("restore", "backup-without-links", "--links")).stderr, /holds no links/);
    const file = await ann.json("share", "create", "b/ann/saved/a", "--pin");
    const folder = await ann.json("share", "folder", "b/ann/saved/");
    const { generation } = await node.json("backup", "backup");
    const pathOf = (name) => join(scope.folder, "backup/generations", generation, name);
    assert.equal(JSON.parse(readFileSync(pathOf("generation.json"), "utf8")).links, 2);
    await ann.run("rm", "-r", "b/ann/saved/");

    const restore = async (...flags) => idsOf((await node.json("restore", "backup", ...flags)).links);
    const followBoth = () => Promise.all([follow(file.url), follow(`${folder.url}a`)]);
    assert.deepEqual(await restore("--grants"), []);
    assert.deepEqual(await restore("b/bob/", "--links"), []);
    assert.deepEqual(await restore("--links", "--dry-run"), idsOf([file, folder]));
    assert.deepEqual(await followBoth(), [401, 401]);
    assert.deepEqual(await restore("--links"), idsOf([file, folder]));
    assert.deepEqual(await followBoth(), ["ann/saved/a", "ann/saved/a"]);
    assert.deepEqual(await restore("--links"), []);
    for (const flags of [[], ["--all"]]) assert.deepEqual(idsOf(await ann.json("share", "list", "b/ann/saved/", ...flags)), idsOf([file, folder]));

    appendFileSync(pathOf("links.txt"), "x");
    assertFails(await node.cli.attempt("restore", "backup", "--verify"), /links.txt.*checksum/);
  });
}

async function ofDeletes(t, drive) {
  const { node, ann, bob } = drive;

  await t.test("rm -r ends everybody's sharing of the folder, and none beside it", async () => {
    await drive.fill("team/old/a", "team/old2/a");
    const grant = await bob.json("grant", "create", "b/team/old/", "--user=eve");
    const file = await bob.json("share", "create", "b/team/old/a");
    const folder = await ann.json("share", "folder", "b/team/old/");
    const beside = await ann.json("share", "folder", "b/team/old2/");
    const readAll = () => Promise.all([drive.read(grant, "eve", "team/old/a"), follow(file.url), follow(`${folder.url}a`)]);
    const lines = (verb) => [`${verb} grant ${grant.id}`, `${verb} link ${file.id}`, `${verb} link ${folder.id}`].sort();
    async function remove(...flags) {
      const { status, stderr } = await ann.attempt("rm", "-r", "b/team/old", ...flags);
      assert.equal(status, 0, stderr);
      await drive.fill("team/old/a");
      return (stderr.match(/^(ended|would end) \w+ \w+(?=:)/gm) ?? []).sort();
    }

    assert.deepEqual(await remove("--dry-run"), lines("would end"));
    assert.deepEqual(await remove("--keep-sharing"), []);
    assert.deepEqual(await readAll(), Array(3).fill("team/old/a"));
    assert.deepEqual(await remove(), lines("ended"));
    assert.deepEqual(await readAll(), [403, 401, 401]);
    assert.equal(await follow(`${beside.url}a`), "team/old2/a");
  });

  await t.test("an editor's rm -r ends the owner's grants without naming them, and at last the editor's own", async () => {
    await drive.fill("ann/work/a", "ann/work/sub/a");
    const ofBob = await ann.json("grant", "create", "b/ann/work/", "--user=bob", "--role=editor");
    const ofEve = await ann.json("grant", "create", "b/ann/work/sub/", "--user=eve");
    const editor = await node.cliOf(drive.through(ofBob, "bob"));
    const { status, stderr } = await editor.attempt("rm", "-r", "b/ann/work/sub/");
    assert.equal(status, 0, stderr);
    assert.doesNotMatch(stderr, new RegExp(`${ofEve.id}|\\beve\\b`));
    await drive.fill("ann/work/sub/a");
    assert.equal(await drive.read(ofEve, "eve", "ann/work/sub/a"), 403);

    // More files than a grant's row remembers.
    await drive.fill(...Array.from({ length: 70 }, (_, number) => `ann/work/${number}`));
    await editor.run("rm", "-r", "b/ann/work/");
    assert.deepEqual(await drive.keysUnder("ann/work/"), []);
    assert.deepEqual(await ann.json("grant", "list", "b/ann/work/"), []);
  });

  await t.test("an editor's rm -r of an empty folder succeeds, although it ends the editor's grant", async () => {
    const grant = await ann.json("grant", "create", "b/ann/empty/", "--user=bob", "--role=editor");
    const editor = await node.cliOf(drive.through(grant, "bob"));
    await editor.run("rm", "-r", "b/ann/empty/");
    assert.deepEqual(await ann.json("grant", "list", "b/ann/empty/"), []);
  });

  await t.test("a viewer's rm -r, the delete of one file and S3's deletes end nothing", async () => {
    await drive.fill("ann/kept/a", "ann/kept/b");
    const grant = await ann.json("grant", "create", "b/ann/kept/", "--user=eve");
    const link = await ann.json("share", "create", "b/ann/kept/a");
    const viewer = await node.cliOf(drive.through(grant, "eve"));
    assert.notEqual((await viewer.attempt("rm", "-r", "b/ann/kept/")).status, 0);
    await ann.run("rm", "b/ann/kept/a");
    const { id, token } = await node.json("key", "create", "s3");
    await new Wire(node.url, { accessKeyId: id, secretAccessKey: token }).send("DELETE", "/b/ann/kept/b");
    assert.deepEqual(await drive.keysUnder("ann/kept/"), []);
    await drive.fill("ann/kept/a");
    assert.equal(await drive.read(grant, "eve", "ann/kept/a"), "ann/kept/a");
    assert.equal(await follow(link.url), "ann/kept/a");
  });
}

async function ofRenames(t, drive) {
  const { ann, bob } = drive;

  await t.test("mv of one file leaves its link at the old key", async () => {
    await drive.fill("ann/one");
    const { url } = await ann.json("share", "create", "b/ann/one");
    await ann.run("mv", "b/ann/one", "b/ann/two");
    assert.equal(`${await ann.get("b/ann/two")}`, "ann/one");
    assert.equal(await follow(url), 404);
  });

  await t.test("mv -r keeps everybody's ids and URLs", async () => {
    // More files than one step moves.
    await drive.fill(...Array.from({ length: 40 }, (_, number) => `team/trip/${number}`));
    const grant = await bob.json("grant", "create", "b/team/trip/", "--user=eve", "--expires-in=30d");
    const file = await bob.json("share", "create", "b/team/trip/1", "--pin");
    const folder = await ann.json("share", "folder", "b/team/trip/");
    const result = await ann.json("mv", "-r", "b/team/trip/", "b/team/rome/");
    assert.deepEqual(result, { dry_run: false, moved: 40, remaining: 0, ended_grants: [], ended_links: [], ended_hidden: 0 });
    assert.deepEqual(await drive.keysUnder("team/trip/"), []);
    assert.deepEqual(await ann.json("grant", "list", "b/team/rome/"), [{ ...grant, path: "team/rome/" }]);

    await ann.put("b/team/trip/1", "a later file");
    const readAll = () => Promise.all([drive.read(grant, "eve", "team/rome/1"), follow(file.url), follow(`${folder.url}1`)]);
    assert.deepEqual(await readAll(), Array(3).fill("team/trip/1"));
    assert.equal(await drive.read(grant, "eve", "team/trip/1"), 403);
    await bob.run("grant", "revoke", "b", grant.id);
    await bob.run("share", "revoke", "b", file.id);
    await ann.run("share", "revoke", "b", folder.url);
    assert.deepEqual(await readAll(), [403, 401, 401]);
  });

  await t.test("mv -r and its dry run name the sharing whose maker has no rights at the target", async () => {
    await drive.fill("team/draft/a");
    const grant = await bob.json("grant", "create", "b/team/draft/", "--user=eve");
    const link = await bob.json("share", "folder", "b/team/draft/");
    const own = await ann.json("share", "folder", "b/team/draft/");
    for (const flags of [["--dry-run"], []]) {
      assert.equal(await drive.read(grant, "eve", "team/draft/a"), "team/draft/a");
      const { ended_grants, ended_links } = await ann.json("mv", "-r", "b/team/draft/", "b/ann/draft/", ...flags);
      assert.deepEqual([idsOf(ended_grants), idsOf(ended_links)], [[grant.id], [link.id]]);
    }
    for (const key of ["team/draft/a", "ann/draft/a"]) assert.equal(await drive.read(grant, "eve", key), 403);
    assert.equal(await follow(`${link.url}a`), 401);
    assert.equal(await follow(`${own.url}a`), "team/draft/a");
  });
}

async function ofRefusedRenames(t, drive) {
  const { node, ann, bob } = drive;
  await node.put("b/ann/from/a.png", "x", { "content-type": "image/png" });
  await drive.fill("ann/from/z.txt", "ann/clash/z.txt", "ann/private/diary");
  await ann.run("grant", "create", "b/ann/from/", "--user=eve");
  for (let number = 0; number < 8; number++) await node.put(`b/small/from/${number}`, Buffer.alloc(10_000));
  await ann.put("b/common/from/ann", "x");
  await bob.put("b/common/from/bob", "x");
  const state = () => Promise.all([node.list("b"), node.json("grant", "list", "b")]);
  const before = await state();

  for (const { title, from = "b/ann/from/", to, reason, exitCode } of [
    { title: "a file's type", to: "b/pictures/to/", reason: /z\.txt/, exitCode: 6 },
    { title: "a missing verb", to: "b/bob/to/", reason: /bob\/to\//, exitCode: 6 },
    { title: "a different file at the target", to: "b/ann/clash/", reason: /z\.txt/, exitCode: 4 },
    { title: "a file that the grant would expose", to: "b/ann/private/", reason: /diary/, exitCode: 4 },
    { title: "a quota that the trash would fill", from: "b/small/from/", to: "b/small/to/", reason: /quota/, exitCode: 1 },
    { title: "a teammate's file", from: "b/common/from/", to: "b/common/to/", reason: /from\/bob/, exitCode: 6 },
    { title: "a target inside the folder", to: "b/ann/from/sub/", reason: /contain/, exitCode: 2 },
    { title: "another bucket", to: "other/ann/to/", reason: /bucket/, exitCode: 2 },
  ]) {
    await t.test(`mv -r refuses ${title}, and changes nothing`, async () => {
      assertFails(await ann.attempt("mv", "-r", from, to), reason, exitCode);
      assert.deepEqual(await state(), before);
    });
  }
}

async function ofRolesAndSizes(t, drive) {
  const { node, ann, bob } = drive;

  await t.test("grant set-role changes one grant, but not for its recipient", async () => {
    const grant = await ann.json("grant", "create", "b/ann/roles/", "--user=bob", "--role=editor");
    const write = async () => (await node.object("PUT", "b/ann/roles/a", { token: drive.through(grant, "bob"), body: "x" })).status;
    assert.equal(await write(), 200);
    assert.deepEqual(await ann.json("grant", "set-role", "b", grant.id, "viewer"), { ...grant, role: "viewer" });
    assert.equal((await bob.attempt("grant", "set-role", "b", grant.id, "editor")).status, 6);
    assert.equal(await write(), 403);
    assert.equal(await drive.read(grant, "bob", "ann/roles/a"), "x");
    await ann.run("grant", "set-role", "b", grant.id, "editor");
    assert.equal(await write(), 200);
    await ann.run("grant", "revoke", "b", grant.id);
    assert.equal((await ann.attempt("grant", "set-role", "b", grant.id, "viewer")).status, 3);
  });

  await t.test("share folder --width opens one size of each picture, and no original", async () => {
    await node.put("b/ann/album/a.jpg", await phonePhoto(200, 150).toBuffer(), { "content-type": "image/jpeg" });
    await drive.fill("ann/album/notes.txt");
    const { url } = await ann.json("share", "folder", "b/ann/album/", "--width=32");
    for (const query of ["", "?width=32", "?download"]) {
      const response = await fetch(`${url}a.jpg${query}`);
      assert.equal(response.status, 200, query);
      const { width, exif } = await sharp(await response.arrayBuffer()).metadata();
      assert.deepEqual({ width, exif }, { width: 32, exif: undefined });
    }
    for (const query of ["?width=64", "?format=png"]) assert.equal(await follow(`${url}a.jpg${query}`), 403);
    assert.equal(await follow(`${url}notes.txt`), 400);
    assert.match(`${await ann.run("share", "list", "b/ann/album/")}`, /width=32/);
    assert.match((await ann.attempt("rm", "-r", "b/ann/album/", "--dry-run")).stderr, /album\/, resized to width=32/);
  });
}
