// A restore and a mirror write again the objects that a cluster lists, but cannot read.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, MIB } from "../harness/server.mjs";
import { anonymousStatus, corrupt, Mirror, setBucket, startSites, UNCHANGED, versions } from "./sites.mjs";

const largeBody = () => randomBytes(MIB + 1);

const read = (site, name, ...flags) => site.cli.attempt("get", name, "read-back", ...flags);

async function assertHolds(site, name, body) {
  assert((await site.object("GET", name)).bytes.equals(body), `${name} has the wrong bytes`);
}

/** Two sites. The first has the bucket `plain`, and a key with two versions in `kept`. */
async function start(t) {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  const bodies = { plain: largeBody(), old: largeBody(), current: largeBody() };
  await setBucket(a, "kept", "versioning = true");
  await a.put("plain/key", bodies.plain);
  await a.put("kept/key", bodies.old);
  await a.put("kept/key", bodies.current);
  return { a, b, bodies, mirror: new Mirror(scope, a, b) };
}

describe("unreadable objects", { concurrency: true }, () => {
  test("a restore writes them again, and keeps a later withdrawal of their access", async (t) => {
    const { a, bodies } = await start(t);
    await setBucket(a, "plain", "object_acls = true");
    const object = { Bucket: "plain", Key: "key" };
    await a.s3.putObjectAcl({ ...object, ACL: "public-read" });
    await a.cli.run("backup", "backup");
    await a.s3.putObjectAcl({ ...object, ACL: "private" });
    await corrupt(a, [bodies.plain, bodies.current]);
    assertFails(await read(a, "plain/key"), /integrity/);

    assert.match(await a.cli.run("restore", "backup", "--dry-run"), /would restore 2 objects/);
    assertFails(await read(a, "plain/key"), /integrity/);
    assert.match(await a.cli.run("restore", "backup"), /restored 2 objects/);
    await assertHolds(a, "plain/key", bodies.plain);
    await assertHolds(a, "kept/key", bodies.current);
    assert.equal(await anonymousStatus(a, "plain/key"), 401);
    assert.match(await a.cli.run("restore", "backup"), /restored 0 objects/);
  });

  test("restore --overwrite finds those that no node knows of, and names an old version", async (t) => {
    const { a, bodies } = await start(t);
    await a.cli.run("backup", "backup");
    await corrupt(a, [bodies.plain, bodies.old]);
    assertFails(await a.cli.attempt("restore", "backup", "--overwrite"), /kept\/key \(version .*old version is unreadable/);
    await assertHolds(a, "plain/key", bodies.plain);
    await assertHolds(a, "kept/key", bodies.current);
  });

  test("a mirror's pass copies them again, with their history", async (t) => {
    const { a, b, bodies, mirror } = await start(t);
    await mirror.pass();
    await corrupt(b, [bodies.plain, bodies.old]);
    assertFails(await b.cli.attempt("backup", "finds-them"), /integrity/);

    assert.match(await mirror.exits(0, "--promote", "--dry-run"), /the target has corrupt objects/);
    const preview = await mirror.exits(0, "--dry-run");
    assert.match(preview, /plain\/key is unreadable at the target, and would be copied again/);
    assert.doesNotMatch(preview, /both sides are equal/);
    assert.equal((await mirror.pass()).copied, 2);
    assert.deepEqual(await mirror.pass(), UNCHANGED);
    assert.deepEqual(await versions(b, "kept"), await versions(a, "kept"));
    await b.cli.run("backup", "every-version");
    await assertHolds(b, "plain/key", bodies.plain);
  });

  test("a mirror's pass keeps the target's intact version if the source cannot read its own", async (t) => {
    const { a, b, bodies, mirror } = await start(t);
    await mirror.pass();
    await corrupt(a, [bodies.old]);
    await corrupt(b, [bodies.current]);
    assertFails(await read(b, "kept/key"), /integrity/);
    const before = await versions(b, "kept");
    assert.match(await mirror.exits(1), /kept\/key: it is unreadable at the target, and was not copied again: the source/);
    assert.deepEqual(await versions(b, "kept"), before);
  });

  test("a mirror's pass finds more of them than the status names", async (t) => {
    const { a, b, mirror } = await start(t);
    const bodies = Array.from({ length: 12 }, largeBody);
    await forEachNumber(bodies.length, (number) => a.put(`plain/${number}`, bodies[number]));
    await mirror.pass();
    await corrupt(b, bodies);
    for (const number of bodies.keys()) assertFails(await read(b, `plain/${number}`), /integrity/);
    assert.equal((await mirror.pass()).copied, bodies.length);
    for (const [number, body] of bodies.entries()) await assertHolds(b, `plain/${number}`, body);
  });
});
