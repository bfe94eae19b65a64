// Links and grants that change after they have crossed.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { USER_RULES } from "../harness/server.mjs";
import { Mirror, reversed, setBucket, startSites } from "./sites.mjs";

const issuer = new Issuer();

async function start(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await Promise.all([setBucket(a, "docs", USER_RULES), issuer.register(a.cli)]);
  await a.put("docs/trip/file", "shared");
  return { a, b, mirror: new Mirror(scope, a, b), back: reversed(a, b) };
}

const share = (site, role) => site.json("grant", "create", "docs/trip/", "--user=bob", `--role=${role}`);

/** The statuses of a read and a write through a grant. */
async function rightsAt(site, { id }, name = "docs/trip/file") {
  const token = `hfa_docs_${id}_${issuer.token("bob")}`;
  const read = await site.object("GET", name, { token });
  const write = await site.object("PUT", name, { token, body: "shared" });
  return { read: read.status, write: write.status };
}

test("moved links and grants cross, and are found at their new path", async (t) => {
  const { a, b, mirror } = await start(t);
  const file = await a.json("share", "create", "docs/trip/file");
  const folder = await a.json("share", "folder", "docs/trip/");
  const grant = await share(a, "viewer");
  await mirror.pass();
  await a.cli.run("mv", "-r", "docs/trip/", "docs/rome/");
  await a.put("docs/trip/file", "a later file");
  await mirror.pass();
  await mirror.exits(0, "--promote");

  const urls = [file.url, `${folder.url}file`].map((url) => url.replace(a.url, b.url));
  for (const url of urls) assert.equal(await (await fetch(url)).text(), "shared");
  assert.deepEqual(await rightsAt(b, grant, "docs/rome/file"), { read: 200, write: 403 });
  assert.deepEqual(await rightsAt(b, grant), { read: 403, write: 403 });
  await b.cli.run("rm", "-r", "docs/rome/");
  for (const url of urls) assert.equal((await fetch(url)).status, 401);
  assert.deepEqual(await rightsAt(b, grant, "docs/rome/file"), { read: 403, write: 403 });
});

test("changed roles cross", async (t) => {
  const { a, b, mirror } = await start(t);
  const lowered = await share(a, "editor");
  const raised = await share(a, "viewer");
  await mirror.pass();
  await a.cli.run("grant", "set-role", "docs", lowered.id, "viewer");
  await a.cli.run("grant", "set-role", "docs", raised.id, "editor");
  await mirror.pass();
  await mirror.exits(0, "--promote");

  assert.deepEqual(await rightsAt(b, lowered), { read: 200, write: 403 });
  assert.deepEqual(await rightsAt(b, raised), { read: 200, write: 200 });
});

test("a failback keeps a role that only the first site lowered, and brings one that the second raised", async (t) => {
  const { a, b, mirror, back } = await start(t);
  const lowered = await share(a, "editor");
  const raised = await share(a, "viewer");
  await mirror.pass();
  await a.cli.run("grant", "set-role", "docs", lowered.id, "viewer");
  await mirror.exits(0, "--promote");
  await b.cli.run("grant", "set-role", "docs", raised.id, "editor");
  assert.deepEqual(await rightsAt(b, lowered), { read: 200, write: 200 });

  await back.pass(0, "--overwrite");
  await back.pass();
  await back.exits(0, "--promote");
  assert.deepEqual(await rightsAt(a, lowered), { read: 200, write: 403 });
  assert.deepEqual(await rightsAt(a, raised), { read: 200, write: 200 });
});
