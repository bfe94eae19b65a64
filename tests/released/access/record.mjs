// Records a release's tokens and rows for replay.test.mjs: COMMIT.tar.xz is its data folder, and COMMIT.json has the requests with
// that release's answers. The secrets are made for the recording. Needs Debian's `faketime`.
//
//   HOLDFAST_NODE_BIN=target/released/82564f5b/node node tests/released/access/record.mjs 82564f5b

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { QUICK } from "../../encryption/folders.mjs";
import { createSecrets } from "../../harness/cluster.mjs";
import { Issuer } from "../../harness/issuer.mjs";
import { Scope } from "../../harness/scope.mjs";
import { Server } from "../../harness/server.mjs";
import { until } from "../../harness/wait.mjs";
import { scene } from "../../images/pictures.mjs";
import { answers } from "../../s3/harness/objects.mjs";
import { allowing, assume, credentialsOf, FORM } from "../../s3/harness/sts.mjs";
import { REGION, Wire } from "../../s3/harness/wire.mjs";
import { answerTo, BUCKET, FOLDER, NOTE, replay } from "./requests.mjs";

/** Tokens that last only days are made this far in the future, so that the recording does not expire. */
const AHEAD_S = 60 * 365 * 86_400;
const JWT_EXPIRY_S = Date.UTC(2200, 0) / 1_000;
const FILE = `${FOLDER}note`;
const PICTURE = `${FOLDER}picture.png`;
const REPLACED = `${FOLDER}replaced`;
const PRIVATE = "users/ann/private";

const commit = process.argv[2] ?? assert.fail("usage: node record.mjs COMMIT");
const scope = new Scope();
const secrets = await createSecrets(scope);
const node = await Server.start(scope, "data", { secrets, flags: QUICK });
const level = (await node.cli.status()).feature_level;
const hasLinks = level >= 3;
const hasGrants = level >= 4;
const verbs = ["read", "list", "create", "replace", "delete", ...(hasLinks ? ["share"] : []), ...(hasGrants ? ["grant"] : [])];
const issuer = new Issuer();
const users = {
  ann: issuer.token("ann", { exp: JWT_EXPIRY_S }),
  bob: issuer.token("bob", { exp: JWT_EXPIRY_S, email: "bob@example.com", email_verified: true, teams: ["red"] }),
  eve: issuer.token("eve", { exp: JWT_EXPIRY_S }),
};
const requests = {};

await issuer.register(node.cli);
await createBucket();
const key = await createKey("app", `--bucket=${BUCKET}`, "--prefix=users/", `--verbs=${verbs}`);
const revokedKey = await createKey("revoked");
const ann = open(users.ann);
const makers = { "a user": ann, "a key": open(key.secretAccessKey), root: open(secrets.adminKey), "a revoked key": open(revokedKey.secretAccessKey) };
const file = await ann.put(FILE, NOTE);
const replaced = await ann.put(REPLACED, NOTE);
await ann.put(PRIVATE, "private");
await ann.put(PICTURE, await scene(40, 30).png().toBuffer(), { contentType: "image/png" });
if (hasLinks) for (const user of ["ann", "bob"]) await open(users[user]).put(`common/${user}`, NOTE);
await addKeys();
if (hasLinks) await addLinks();
if (hasGrants) await addPinnedAndFolderLinks();
const grants = hasGrants ? await addGrants() : undefined;

await restartInFuture();
await addSignedUrls();
if (hasLinks) await addSigners();
if (hasGrants) await addUrlsThroughGrants();
if (hasGrants) await addSessions();
const invitation = hasGrants ? await ann.grants.invite(FOLDER, { role: "viewer" }) : undefined;
await node.stop();

await node.start();
await endAccess();
await node.stop();
// The ballast only reserves disk space, and a node allocates it again.
execFileSync("tar", ["-cJf", output("tar.xz"), "-C", scope.folder, "--exclude=ballast", "keys/secrets.toml", "keys/admin.key", "data"]);

await node.start();
for (const [name, answer] of Object.entries(await replay(node, requests))) requests[name].answer = answer;
if (invitation) await open(users.eve).grants.accept(invitation.invitation);
writeFileSync(output("json"), `${JSON.stringify({ secrets, users, invitation: invitation?.invitation, requests }, null, 2)}\n`);
await scope.close();

async function createBucket() {
  const settings = { allow: [{ prefix: "users/{sub}/", verbs }] };
  if (hasLinks) settings.allow.push({ prefix: "common/", verbs: ["create"] }, { prefix: "common/", verbs: ["read", "replace", "share"], owner: true });
  if (hasGrants) settings.grants = { email: { claim: "email", verified: "email_verified" }, groups: ["teams"] };
  await node.cli.run("bucket", "create", BUCKET, await node.cli.file(JSON.stringify(settings)));
}

async function addKeys() {
  for (const [name, s3] of Object.entries({ "a key": key, "a revoked key": revokedKey })) {
    requests[name] = { path: pathOf(FILE), token: s3.secretAccessKey };
    requests[`${name}, through S3`] = { path: `/${BUCKET}/${FILE}`, s3 };
  }
  requests["a key, outside its prefix"] = { path: pathOf("common/ann"), token: key.secretAccessKey };
  for (const role of ["admin", "monitor", ...(hasGrants ? ["backup"] : [])]) {
    requests[`a key with the role ${role}`] = { path: pathOf(FILE), token: (await createKey(role, `--role=${role}`)).secretAccessKey };
  }
}

async function addLinks() {
  for (const maker of ["a user", "a key", "root"]) addLink(`a link by ${maker}`, await makers[maker].shares.create(FILE));
  addVariation("a link by a user", "for another key", "note?", "replaced?");
  addLink("a link to a version", await ann.shares.create(FILE, { version: file.version }));
  addLink("a link to a replaced version", await ann.shares.create(REPLACED, { version: replaced.version }));
  addLink("a link to a picture size", await ann.shares.create(PICTURE, { width: 8 }));
  addVariation("a link to a picture size", "for another size", "width=8", "width=16");
  addUrl("a link under an owner rule", (await ann.shares.create("common/ann")).url);
}

async function addPinnedAndFolderLinks() {
  addLink("a pinned link", await ann.shares.create(file));
  addLink("a pinned link to replaced bytes", await ann.shares.create(replaced));
  const folder = await ann.shares.createFolder(FOLDER);
  addLink("a folder link", folder, "note");
  addLink("a folder link, listing", folder);
  addLink("a listing folder link", await ann.shares.createFolder(FOLDER, { list: true }));
}

async function addGrants() {
  const toBob = { to: { user: "bob" }, role: "viewer" };
  const write = { method: "PUT", path: pathOf(`${FOLDER}from-bob`), body: NOTE };
  const viewer = await ann.grants.create(FOLDER, toBob);
  const editor = await ann.grants.create(FOLDER, { ...toBob, role: "editor" });
  const revoked = await ann.grants.create(FOLDER, toBob);
  const { invitation } = await ann.grants.invite(FOLDER, { role: "viewer" });
  addGrant("a grant to a user", viewer);
  addGrant("a grant to a user, writing", viewer, write);
  addGrant("a grant to a user, outside its folder", viewer, { path: pathOf(PRIVATE) });
  addGrant("a grant to a user, used by another", viewer, { token: `hfa_${BUCKET}_${viewer.id}_${users.eve}` });
  addGrant("a grant to an address", await ann.grants.create(FOLDER, { ...toBob, to: { email: "bob@example.com" } }));
  addGrant("a grant to a group", await ann.grants.create(FOLDER, { ...toBob, to: { claim: "teams", value: "red" } }));
  addGrant("a grant of a file", await ann.grants.create(FILE, toBob));
  addGrant("a pinned grant", await ann.grants.create(file, toBob));
  addGrant("a pinned grant of replaced bytes", await ann.grants.create(replaced, toBob), { path: pathOf(REPLACED) });
  addGrant("an editor's grant, writing", editor, write);
  addGrant("an editor's grant, deleting", editor, { method: "DELETE", path: write.path });
  for (const maker of ["a key", "root"]) addGrant(`a grant by ${maker}`, await makers[maker].grants.create(FOLDER, toBob));
  addGrant("an accepted invitation", await open(users.bob).grants.accept(invitation));
  addGrant("a revoked grant", revoked);
  return { viewer, editor, revoked };
}

async function restartInFuture() {
  const library = execFileSync("faketime", ["-m", "now", "printenv", "LD_PRELOAD"], { encoding: "utf8" }).trim();
  const variables = { LD_PRELOAD: library, FAKETIME: `+${AHEAD_S}`, FAKETIME_DONT_FAKE_MONOTONIC: "1" };
  await node.stop();
  Object.assign(process.env, variables);
  await node.start();
  for (const name of Object.keys(variables)) delete process.env[name];
}

async function addSignedUrls() {
  for (const [maker, store] of Object.entries(makers)) addUrl(`a URL signed by ${maker}`, await store.signedUrl(FILE));
  addVariation("a URL signed by a user", "for another key", "note?", "replaced?");
  addUrl("a URL for reading, deleting", await ann.signedUrl(FILE), { method: "DELETE" });
  const upload = await ann.signedUrl("users/ann/inbox", { verbs: ["create"], maxSize: 4 });
  addUrl("an upload URL, above its size", upload, { method: "PUT", body: "12345" });
  addUrl("an upload URL", upload, { method: "PUT", body: "1234" });
  addUrl("an upload URL, replacing", upload, { method: "PUT", body: "123" });
  addUrl("an upload URL, reading", upload);
  addUrl("a URL of a version", await ann.signedUrl(FILE, { version: file.version }));
  if (!hasLinks) return;
  addUrl("a URL of a replaced version", await ann.signedUrl(REPLACED, { version: replaced.version }));
  addUrl("a URL of a picture size", await ann.signedUrl(PICTURE, { width: 8 }));
  addVariation("a URL of a picture size", "for another size", "width=8", "width=16");
  addUrl("a URL under an owner rule", await ann.signedUrl("common/ann"));
  addUrl("a URL under an owner rule, replacing", await ann.signedUrl("common/ann", { verbs: ["replace"] }), { method: "PUT", body: NOTE });
  addUrl("a URL under an owner rule, for another user's file", await ann.signedUrl("common/bob"));
}

async function addSigners() {
  for (const [maker, store] of Object.entries(makers)) addUrl(`a signer of ${maker}`, (await store.signer(FOLDER)).url(FILE));
  addVariation("a signer of a user", "for another key", "note?", "replaced?");
  const signer = await ann.signer("users/ann/");
  addUrl("a signer's URL of a version", signer.url(file));
  addUrl("a signer's URL of a picture size", signer.url(PICTURE, { width: 8 }));
  const ofOwner = await ann.signer("common/");
  addUrl("a signer under an owner rule", ofOwner.url("common/ann"));
  addUrl("a signer under an owner rule, for another user's file", ofOwner.url("common/bob"));
  if (!hasGrants) return;
  addUrl("a signer's folder URL", `${signer.folderUrl(FOLDER)}note`);
  addUrl("a signer's folder URL, listing", signer.folderUrl(FOLDER));
}

async function addUrlsThroughGrants() {
  const bob = open(users.bob);
  for (const [name, grant] of Object.entries({ "a grant": grants.viewer, "a revoked grant": grants.revoked })) {
    const signer = await bob.through(grant).signer(FOLDER);
    addUrl(`a URL signed through ${name}`, await bob.through(grant).signedUrl(FILE));
    addUrl(`a signer through ${name}`, signer.url(FILE));
    addUrl(`a signer's folder URL through ${name}`, `${signer.folderUrl(FOLDER)}note`);
  }
  const upload = await bob.through(grants.editor).signedUrl(`${FOLDER}from-bob`, { verbs: ["create"] });
  addUrl("an upload URL through a grant", upload, { method: "PUT", body: NOTE });
}

async function addSessions() {
  async function assumeRole(credentials, fields) {
    const body = `${new URLSearchParams({ Action: "AssumeRole", ...fields })}`;
    const date = new Date(Date.now() + 1_000 * AHEAD_S);
    return credentialsOf(await answers(new Wire(node.url, credentials, REGION, "sts").send("POST", "/", { headers: FORM, body, date }), "200"));
  }
  const sessions = {
    "a user's session": await assume(node.url, users.ann),
    "another user's session": await assume(node.url, users.eve),
    "a key's session": await assumeRole(key),
    "a narrowed session": await assumeRole(key, allowing("s3:GetObject", `${BUCKET}/${FOLDER}*`)),
    "a revoked key's session": await assumeRole(revokedKey),
  };
  for (const [name, s3] of Object.entries(sessions)) requests[name] = { path: `/${BUCKET}/${FILE}`, s3 };
  requests["a narrowed session, outside its policy"] = { path: `/${BUCKET}/${PRIVATE}`, s3: sessions["a narrowed session"] };
}

/** Runs after the node's stay in the future, where a sweep could have deleted the ended rows. */
async function endAccess() {
  await node.put(`${BUCKET}/${REPLACED}`, "other bytes");
  await node.cli.run("key", "revoke", revokedKey.accessKeyId);
  if (hasLinks) {
    const link = await ann.shares.create(FILE);
    await ann.shares.revoke(link.id);
    addLink("a revoked link", link);
    addLink("an expired link", await ann.shares.create(FILE, { expiresIn: "1s" }));
  }
  if (hasGrants) {
    await ann.grants.revoke(grants.revoked.id);
    addGrant("an expired grant", await ann.grants.create(FOLDER, { to: { user: "bob" }, role: "viewer", expiresIn: "1s" }));
  }
  addUrl("an expired URL", await ann.signedUrl(FILE, { expiresIn: "1s" }));
  await until("the last URL has expired", async () => (await answerTo(node, requests["an expired URL"])).startsWith("401"));
}

function addUrl(name, url, more) {
  requests[name] = { path: url.replace(node.url, ""), ...more };
}

function addLink(name, { id, url }, suffix = "") {
  addUrl(name, url + suffix, { row: id });
}

function addGrant(name, { id }, more) {
  requests[name] = { path: pathOf(FILE), token: `hfa_${BUCKET}_${id}_${users.bob}`, row: id, ...more };
}

/** Adds the request `name` again, with a part of its path replaced. */
function addVariation(name, description, part, replacement) {
  requests[`${name}, ${description}`] = { ...requests[name], path: requests[name].path.replace(part, replacement) };
}

async function createKey(name, ...flags) {
  const { status, stdout, stderr } = await node.cli.attempt("key", "create", name, ...flags);
  assert.equal(status, 0, stderr);
  return { accessKeyId: stderr.match(/created key (\S+);/)[1], secretAccessKey: stdout.trim() };
}

function open(token) {
  const store = new Store({ bucket: BUCKET, endpoints: node.url, token });
  scope.defer(() => store.close());
  return store;
}

function pathOf(key) {
  return `/o/${BUCKET}/${key}`;
}

function output(extension) {
  return fileURLToPath(new URL(`${commit}.${extension}`, import.meta.url));
}
