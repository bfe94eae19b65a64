// `mc admin cluster iam import` takes a real MinIO's export. It keeps an entry exactly, or names it and leaves it out.

import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { mkdirSync, readFileSync } from "node:fs";
import http from "node:http";
import { join } from "node:path";
import { test } from "node:test";

import { binary } from "../../harness/settings.mjs";
import { allow, deny, policy, Store, secretOf, USERNAME } from "./stores.mjs";

const EXPIRY = new Date(Date.now() + 86_400_000).toISOString().replace(/\.\d+/, "");
const HOME = policy(allow("GetObject PutObject", `files/${USERNAME}/*`));
const FROM_OFFICE = policy(allow("*", "*", { Condition: { IpAddress: { "aws:SourceIp": "127.0.0.0/8" } } }));
/** On both stores. */
const RIGHTS = [
  ["ann", "PUT /files/a", 200],
  ["ann", "PUT /files/a.exe", 403],
  ["bob", "PUT /files/bob/a", 200],
  ["bob", "PUT /files/ann/a", 403],
  ["disabled", "GET /files/a", 403],
  ["suspended", "GET /files/a", 403],
  ["ann-app", "PUT /files/a", 200],
  ["ann-app", "PUT /files/a.exe", 403],
  ["ann-home", "PUT /files/ann/a", 200],
  ["ann-home", "PUT /files/a", 403],
  ["ann-off", "GET /files/a", 403],
  ["bob-app", "PUT /files/bob/a", 200],
  ["root-app", "PUT /files/a.exe", 200],
];

// MinIO may reset a connection that it has denied a request on.
http.globalAgent = new http.Agent({ keepAlive: false });

async function prepare(store) {
  await Promise.all([store.run("mc mb s/files"), store.addUsersWith({ local: policy(allow("GetObject", "files/a")) })]);
  return store;
}

async function fill(minio) {
  await minio.putPolicy("home", HOME);
  await minio.putPolicy("guard", policy(deny("PutObject", "files/*.exe")));
  await minio.run("mc mb s/files; mc admin user add s bob bob-password");
  for (const name of ["ann", "disabled", "suspended"]) await minio.addUser(name, "readwrite");
  await minio.run(`
    mc admin user disable s disabled
    mc admin group add s staff ann; mc admin policy attach s guard --group staff
    mc admin group add s tenants bob; mc admin policy attach s home --group tenants
    mc admin group add s away suspended; mc admin group disable s away`);
  await minio.addService("ann-app", "ann", `--name Shop --description Uploads --expiry ${EXPIRY}`);
  await minio.addService("ann-home", "ann", `--policy ${minio.file(HOME)}`);
  for (const [name, user] of [["ann-off", "ann"], ["bob-app", "bob"], ["root-app", "owner"]]) await minio.addService(name, user);
  await minio.run("mc admin user svcacct disable s ann-off");
  return minio;
}

async function exportOf(minio) {
  const path = join(minio.scope.folder, `${randomUUID()}.zip`);
  await minio.run(`mc admin cluster iam export s --output ${path}`);
  return path;
}

/** Resolves to mc's exit status, and all that it has printed. */
async function importInto(store, path) {
  const program = store.spawn(`mc admin cluster iam import s ${path} 2>&1`);
  return { status: await program.exited, output: program.stdout };
}

/** The bytes of an archive with these files in one folder. */
async function zip(store, files, folder = "iam-assets") {
  const root = randomUUID();
  mkdirSync(join(store.scope.folder, root, folder), { recursive: true });
  for (const [name, text] of Object.entries(files)) store.file(text, join(root, folder, name));
  await store.run(`cd ${root}; python3 -m zipfile -c archive.zip ${folder}`);
  return readFileSync(join(store.scope.folder, root, "archive.zip"));
}

test("mc admin cluster iam import", async (t) => {
  const [store, minio] = await Promise.all([Store.start(t).then(prepare), Store.startMinio(t).then(fill)]);
  const users = async () => (await store.json("mc admin user ls s")).map((it) => `${it.accessKey} ${it.userStatus}`).sort();
  const first = await exportOf(minio);

  await t.test("accounts keep their credentials and rights, also after a restart", async () => {
    await minio.assertStatuses(...RIGHTS);
    await store.run(`mc admin cluster iam import s ${first}`);
    await store.assertStatuses(...RIGHTS);
    await store.restart();
    await store.assertStatuses(...RIGHTS);
    assert.deepEqual(await users(), ["ann enabled", "bob enabled", "disabled disabled", "local enabled", "suspended enabled"]);
    const [{ parentUser, name, description, expiration }] = await store.json("mc admin user svcacct info s ann-app");
    assert.deepEqual([parentUser, name, description, Date.parse(expiration)], ["ann", "Shop", "Uploads", Date.parse(EXPIRY)]);
  });

  await t.test("what was disabled works once it is enabled", async () => {
    await Promise.all([
      store.runAll(["mc admin user enable s disabled", "mc admin group enable s away", "mc admin user svcacct enable s ann-off"]),
      store.run("mc tag set s/files team=shop", "ann"),
    ]);
    await store.assertStatuses(...["disabled", "suspended", "ann-off"].map((name) => [name, "GET /files/a", 200]));
    await store.refuses(`mc admin cluster iam import s ${first}`, /admin key|administrator/, "ann");
    await store.runAll(["mc admin user disable s disabled", "mc admin group disable s away", "mc admin user svcacct disable s ann-off"]);
    await store.run(`mc admin cluster iam import s ${first}`);
    await store.assertStatuses(...RIGHTS);
  });

  await t.test("a bad archive is refused, and changes nothing", async () => {
    const before = await users();
    const good = readFileSync(first);
    const intruder = { "users.json": JSON.stringify({ eve: { secretKey: "eve-password", status: "enabled" } }) };
    for (const [body, reason] of [
      ["", /cannot be read/],
      ["no archive", /cannot be read/],
      [good.subarray(0, good.length >> 1), /cannot be read/],
      [Buffer.from(good).fill(0, 80, 120), /cannot be read/],
      [await zip(store, intruder, "other"), /no directory iam-assets/],
      [await zip(store, { ...intruder, "svcaccts.json": '{"a": eve-password}' }), /svcaccts.json.* is invalid in line 1/],
      [await zip(store, { ...intruder, "groups.json": "[]" }), /groups.json.* is invalid/],
      [await zip(store, { ...intruder, "groups.json": `{}${" ".repeat(9 << 20)}` }), /over 8 MiB/],
      [randomBytes((1 << 20) + 1), /at most 1024 KiB/],
    ]) {
      const answer = await store.wire().send("PUT", "/minio/admin/v3/import-iam-v2", { body });
      assert.match(answer.outcome, /^400/, answer.body);
      assert.match(answer.body, reason);
      assert.doesNotMatch(answer.body, /eve-password/);
    }
    assert.deepEqual(await users(), before);
  });

  await t.test("a policy that another user holds here is not overwritten", async () => {
    await minio.putPolicy("local", policy(allow("*", "*")));
    await minio.addUser("analyst", "local");
    const { status, output } = await importInto(store, await exportOf(minio));
    assert.equal(status, 1, output);
    assert.match(output, /policy "local": it would change the rights of "local".*user "analyst": its policy "local" is left out/);
    await store.assertStatuses(["local", "GET /files/a", 200], ["local", "PUT /files/a", 403], ["analyst", "GET /files/a", 403], ...RIGHTS);
    await minio.run("mc admin user rm s analyst; mc admin policy rm s local");
  });

  await t.test("what cannot be kept is named and left out with all that depends on it, and the rest is imported", async () => {
    await minio.putPolicy("office", FROM_OFFICE);
    await minio.run("mc admin policy attach s office --group tenants");
    await minio.addUser("clerk", "readonly office");
    await minio.addService("clerk-app", "clerk");
    await minio.addService("ann-office", "ann", `--policy ${minio.file(FROM_OFFICE)}`);
    await minio.addUser("newcomer", "readonly");
    const { status, output } = await importInto(store, await exportOf(minio));
    assert.equal(status, 1, output);
    const named = [...output.matchAll(/Left out: ([a-z ]+) "([^"]+)"/g)].map(([, kind, name]) => `${kind} ${name}`);
    const services = ["ann-office", "bob-app", "clerk-app"].map((name) => `service account ${name}`);
    assert.deepEqual(named, ["policy office", "group tenants", "user bob", "user clerk", ...services]);
    assert.match(output, /aws:SourceIp.*user "bob": its group "tenants" is left out, and the existing one is now disabled/);
    assert.doesNotMatch(output + store.program.stderr, /-password/);
    await store.assertStatuses(
      ["newcomer", "GET /files/a", 200],
      ...["clerk", "clerk-app", "ann-office", "bob", "bob-app"].map((name) => [name, "GET /files/bob/a", 403]),
      ...RIGHTS.filter(([name]) => !name.startsWith("bob")),
    );
    await store.refuses("mc admin policy info s office", /no such policy/);
    assert.deepEqual((await users()).filter((it) => /^(bob|clerk)/.test(it)), ["bob disabled"]);
  });

  await t.test("an import that can keep them enables them again", async () => {
    await store.run(`mc admin cluster iam import s ${first}`);
    await store.assertStatuses(...RIGHTS);
  });

  await t.test("a repeated import undoes nothing that was withdrawn here", async () => {
    await store.putPolicy("frozen", policy(deny("PutObject", "files/*")));
    await store.runAll(["mc admin user svcacct rm s root-app", "mc admin user disable s bob", "mc admin group add s frozen ann"]);
    await store.run("mc admin policy attach s frozen --group frozen");
    const withdrawn = [["root-app", "GET /files/a", 403], ["bob", "PUT /files/bob/a", 403], ["ann", "PUT /files/a", 403]];
    const { status, output } = await importInto(store, first);
    assert.equal(status, 1, output);
    assert.match(output, /user "ann": it was changed here.*user "bob": it was changed here.*"root-app": it was removed here/);
    assert.match(output, /2 users, 4 service accounts, .* were imported, and 3 entries were left out/);
    await store.assertStatuses(...withdrawn, ["ann-app", "GET /files/a", 200]);

    await minio.run("mc admin policy attach s readonly --user ann");
    assert.match((await importInto(store, await exportOf(minio))).output, /user "ann": it was changed both here and at MinIO.*now disabled/);
    await store.assertStatuses(...withdrawn, ["ann", "GET /files/a", 403]);
  });
});

test("repeated imports, and renamed buckets", async (t) => {
  const [store, minio] = await Promise.all([Store.start(t).then(prepare), Store.startMinio(t).then(prepare)]);
  const importAll = async () => (await importInto(store, await exportOf(minio))).output;
  const migrate = async (rename) => {
    const tokens = `HOLDFAST_FROM_TOKEN=owner:${secretOf("owner")} HOLDFAST_TO_TOKEN=${secretOf("owner")}`;
    const program = store.spawn(`${tokens} ${binary} mirror --from s3+${minio.url} --to ${store.url} --bucket ${rename} 2>&1`);
    return `${await program.exited} ${program.stdout}`;
  };
  await Promise.all([
    minio.addUsersWith({ hand: FROM_OFFICE, plain: policy(allow("*", "*")), docs: policy(allow("*", "*"), deny("GetObject", `${USERNAME}*.key`)) }),
    minio.run("mc mb s/docs"),
  ]);
  await importAll();

  await t.test("an account that was made here after an import had left it out stays as it is", async () => {
    await store.addUser("hand", "readonly");
    await importAll();
    await store.assertStatuses(["hand", "GET /files/absent", 404]);
    await minio.putPolicy("hand", policy(allow("*", "*")));
    assert.match(await importAll(), /user "hand": another of that name was made here/);
    await store.assertStatuses(["hand", "GET /files/absent", 404], ["hand", "PUT /files/a", 403]);
  });

  await t.test("a policy and a user that were made here are not overwritten by their namesakes", async () => {
    await Promise.all([store.addUsersWith({ twin: policy(allow("GetObject", "files/*")) }), minio.addUsersWith({ twin: policy(allow("*", "*")) })]);
    assert.match(await importAll(), /policy "twin": another of that name was made here/);
    await store.assertStatuses(["twin", "GET /files/absent", 404], ["twin", "PUT /files/a", 403]);
  });

  await t.test("an account whose policy was replaced here keeps working", async () => {
    await store.run("mc admin policy attach s readonly --user plain; mc admin policy detach s plain --user plain; mc admin policy rm s plain");
    await minio.addUser("newcomer", "plain");
    assert.match(await importAll(), /user "newcomer": its policy "plain" was removed here.*user "plain": it was changed here/);
    await store.assertStatuses(["plain", "GET /files/absent", 404], ["plain", "PUT /files/a", 403]);
  });

  await t.test("a renamed bucket does not escape a Deny, whichever comes first", async () => {
    const lost = 'a Deny in the policy "docs" protects bucket docs, and not its new name papers';
    assert.match(await migrate("docs=papers"), new RegExp(`^2 .*the imported user "docs": ${lost}`, "s"));
    const setDenied = (resources) => minio.putPolicy("docs", policy(allow("*", "*"), deny("GetObject", resources)));
    await setDenied("docs*.key papers*.key");
    await importAll();
    assert.match(await migrate("docs=papers"), /^0 /);
    await store.assertStatuses(["docs", "GET /papers/a", 404], ["docs", "GET /papers/a.key", 403]);
    await setDenied("docs*.key");
    assert.match(await importAll(), new RegExp(`user "docs": ${lost}`));
    await store.assertStatuses(["docs", "GET /papers/a.key", 403]);

    // The import has disabled it, and so does the operator now.
    await store.run("mc admin user disable s docs");
    await setDenied("docs*.key papers*.key");
    await importAll();
    await store.assertStatuses(["docs", "GET /papers/a", 403]);
  });
});
