// tus obeys the rules, limits and quotas of a bucket, on every request.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { MIB, Server, USER_RULES } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { answers as s3Answers } from "../s3/harness/objects.mjs";
import { assume } from "../s3/harness/sts.mjs";
import { Wire } from "../s3/harness/wire.mjs";
import { upload } from "./harness/clients.mjs";
import { BUCKET, Deployment } from "./harness/deployment.mjs";
import { answers, Sender } from "./harness/sender.mjs";

const UPSERT = { headers: { "x-upsert": "true" } };
const SHARED_RULES = `[[allow]]
prefix = "shared/"
verbs = ["read", "list", "create"]

[[allow]]
prefix = "shared/"
verbs = ["replace", "delete"]
owner = true

[[allow]]
prefix = "inbox/"
anonymous = true
verbs = ["create"]
`;

/** Asserts that a sender can neither see, continue nor end an upload that has four of eight bytes. */
async function assertLockedOut(sender, location, status) {
  const { headers } = await answers(sender.send("HEAD", location), status);
  assert.equal(headers["upload-offset"], undefined);
  await answers(sender.patch(location, 4, "evil"), status);
  await answers(sender.send("DELETE", location), status);
}

test("tus under rules", async (t) => {
  const deployment = await Deployment.start(t);
  const { issuer, node, cli } = deployment;
  const ann = deployment.user("ann");
  await deployment.setBucket("team", SHARED_RULES);
  const member = (name) => deployment.user(name, { bucket: "team" }).with({ folder: "shared/" });

  await t.test("an upload's URL is no credential", async () => {
    const location = await ann.create("private", 8, { body: "1234" });
    await assertLockedOut(ann.with({ token: undefined }), location, 401);
    await assertLockedOut(ann.with({ token: "wrong" }), location, 401);
    await assertLockedOut(deployment.user("bob"), location, 403);
    await ann.append(location, 4, "5678");
    await deployment.assertStored(ann, "private", "12345678");
  });

  await t.test("a user who may write the key cannot use another's upload of it", async () => {
    const location = await member("ann").create("plan", 8, { body: "1234" });
    await assertLockedOut(member("bob"), location, 404);
    await member("ann").append(location, 4, "5678");
    await assertLockedOut(member("bob"), location, 404);
    await deployment.assertStored(member("ann"), "plan", "12345678");
  });

  await t.test("an expired token is refused, and a renewed one continues", async () => {
    const location = await ann.create("renewed", 8, { body: "1234" });
    await assertLockedOut(ann.with({ token: issuer.token("ann", { exp: Math.floor(Date.now() / 1000) - 3600 }) }), location, 401);
    await ann.with({ token: issuer.token("ann", { jti: "renewed" }) }).append(location, 4, "5678");
    await deployment.assertStored(ann, "renewed", "12345678");
  });

  await t.test("an upload stops when its rule is removed", async () => {
    await deployment.setBucket("changing", USER_RULES);
    const sender = ann.with({ bucket: "changing" });
    const location = await sender.create("late", 8, { body: "1234" });
    await deployment.setBucket("changing", "");
    await assertLockedOut(sender, location, 403);
    await deployment.assertAbsent(sender, "late");
  });

  await t.test("x-upsert replaces only what the rules let the user replace", async () => {
    await upload(member("ann"), "owned", Buffer.from("first"));
    const { status } = await member("bob").post("owned", 4, { ...UPSERT, body: "evil" });
    assert([403, 409].includes(status), `status ${status}`);
    await deployment.assertStored(member("ann"), "owned", "first");
    await upload(member("ann"), "owned", Buffer.from("second"), UPSERT);
    await deployment.assertStored(member("ann"), "owned", "second");
  });

  await t.test("x-upsert does not replace what another user has stored meanwhile", async () => {
    const location = await member("bob").create("contested", 8, { ...UPSERT, body: "1234" });
    await upload(member("ann"), "contested", Buffer.from("Ann's"));
    const { status } = await member("bob").patch(location, 4, "5678");
    assert([400, 403].includes(status), `status ${status}`);
    await deployment.assertStored(member("ann"), "contested", "Ann's");
  });

  await t.test("an upload needs a user, even under an anonymous rule", async () => {
    const anonymous = member("ann").with({ token: undefined, folder: "inbox/" });
    await answers(anonymous.post("letter", 4, { body: "meow" }), 403, /signed-in user/);
    await deployment.assertAbsent(anonymous, "letter");
    const signedIn = member("ann").with({ folder: "inbox/" });
    await upload(signedIn, "letter", Buffer.from("meow"));
    await answers(signedIn.post("letter", 4, { ...UPSERT, body: "woof" }), 409);
    await deployment.assertStored(signedIn, "letter", "meow");
  });

  await t.test("an editor's grant allows uploads, and a viewer's does not", async () => {
    const grantee = async (name, role) => {
      const id = await cli.run("grant", "create", `${BUCKET}/users/ann/trip/`, `--user=${name}`, `--role=${role}`);
      return ann.with({ token: `hfa_${BUCKET}_${id.trim()}_${issuer.token(name)}`, folder: "users/ann/trip/" });
    };
    const editor = await grantee("bob", "editor");
    await upload(editor, "photo", Buffer.from("meow"), { chunkSize: 3 });
    await deployment.assertStored(editor, "photo", "meow");
    const viewer = await grantee("eve", "viewer");
    await answers(viewer.post("other", 4), 403);
  });

  await t.test("types and sizes are refused at the POST", async () => {
    await deployment.setBucket("pictures", `${USER_RULES}types = ["image/*"]\nmax_size = "1Mi"\n`);
    const sender = ann.with({ bucket: "pictures" });
    const png = { metadata: { contentType: "image/png" } };
    await answers(sender.post("page", 4, { metadata: { contentType: "text/html" } }), 415, /type/);
    await answers(sender.post("page", 4), 415, /type/);
    await answers(sender.post("large", MIB + 1, png), 413);
    assert.deepEqual(await node.list("pictures"), []);
    const bytes = randomBytes(MIB);
    await upload(sender, "largest", bytes, png);
    await deployment.assertStored(sender, "largest", bytes);
  });

  await t.test("a quota refuses a file at its POST, and takes one that just fits", async () => {
    await deployment.setBucket("quota", `${USER_RULES}quota = "4Mi"\n`);
    const sender = ann.with({ bucket: "quota" });
    await answers(sender.post("large", 4 * MIB + 1), 413, /quota/);
    const bytes = randomBytes(4 * MIB);
    await upload(sender, "fits", bytes, { chunkSize: MIB + 1 });
    await deployment.assertStored(sender, "fits", bytes);
    await answers(sender.post("more", MIB), 413, /quota/);
  });

  await t.test("unfinished uploads count towards a quota until they are terminated", async () => {
    const sender = deployment.user("bob", { bucket: "quota" });
    const bytes = randomBytes(3 * MIB);
    const unfinished = await sender.create("unfinished", 4 * MIB, { body: bytes });
    await answers(sender.post("other", bytes.length), 413, /quota/);
    await answers(sender.send("DELETE", unfinished), 204);
    await upload(sender, "other", bytes);
    await deployment.assertStored(sender, "other", bytes);
  });

  await t.test("uploads that were created together cannot exceed a quota together", async () => {
    const sender = deployment.user("eve", { bucket: "quota" });
    const bytes = randomBytes(3 * MIB);
    const first = await sender.create("first", bytes.length);
    const second = await sender.create("second", bytes.length);
    await sender.append(first, 0, bytes);
    await answers(sender.patch(second, 0, bytes), 413, /quota/);
    await deployment.assertAbsent(sender, "second");
  });

  await t.test("a cut POST, whose URL nobody knows, leaves the quota to its retry", async () => {
    const sender = deployment.user("carl", { bucket: "quota" });
    const bytes = randomBytes(3 * MIB);
    const unfinished = () => cli.json("upload", "list", sender.objectOf(""));
    const request = await sender.beginPost("retried", bytes.length);
    await request.write(bytes.subarray(0, -1));
    await until("the upload exists", async () => (await unfinished()).length > 0);
    request.cut();
    await until("the upload is aborted", async () => (await unfinished()).length === 0);
    await upload(sender, "retried", bytes, { uploadDataDuringCreation: true });
    await deployment.assertStored(sender, "retried", bytes);
  });

  await t.test("cors_origins applies", async () => {
    await deployment.setBucket("origins", `cors_origins = ["https://app.test"]\n${USER_RULES}`);
    const sender = ann.with({ bucket: "origins" });
    await answers(sender.post("file", 4, { headers: { origin: "https://other.test" } }), 403);
    const location = await sender.create("file", 4, { headers: { origin: "https://app.test" } });
    await answers(sender.patch(location, 0, "meow", { origin: "https://other.test" }), 403);
    await deployment.assertAbsent(sender, "file");
  });

  await t.test("an operator lists and aborts an upload", async () => {
    const sender = deployment.user("otto");
    const location = await sender.create("stuck", 8, { body: "1234" });
    const listed = await cli.json("upload", "list", sender.objectOf(""));
    assert.deepEqual(listed.map(({ key }) => key), ["users/otto/stuck"]);
    await cli.run("upload", "abort", sender.objectOf(""), "--all");
    await answers(sender.patch(location, 4, "5678"), 404);
  });

  await t.test("S3's multipart calls refuse a tus upload, and tus refuses theirs", async () => {
    const s3 = new Wire(node.url, await assume(node.url, ann.token));
    const path = `/${ann.objectOf("mixed")}`;
    const location = await ann.create("mixed", 8, { body: "1234" });
    const tusId = location.split("/").at(-2);
    const created = await s3Answers(s3.send("POST", `${path}?uploads`), "200");
    const s3Id = created.body.match(/<UploadId>(\w+)/)[1];
    assert.equal(s3Id.length, tusId.length, "both kinds of id have one form, so that a refusal is not for a malformed id");

    const parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>x</ETag></Part></CompleteMultipartUpload>";
    await s3Answers(s3.send("PUT", `${path}?partNumber=1&uploadId=${tusId}`, { body: "evil" }), "404 NoSuchUpload");
    await s3Answers(s3.send("GET", `${path}?uploadId=${tusId}`), "404 NoSuchUpload");
    await s3Answers(s3.send("POST", `${path}?uploadId=${tusId}`, { body: parts }), "404 NoSuchUpload");
    await s3Answers(s3.send("DELETE", `${path}?uploadId=${tusId}`), "404 NoSuchUpload");

    await assertLockedOut(ann, location.replace(tusId, s3Id), 404);
    await s3Answers(s3.send("GET", `${path}?uploadId=${s3Id}`), "200");
    await ann.append(location, 4, "5678");
    assert.equal((await s3Answers(s3.send("GET", path), "200")).body, "12345678");
  });
});

test("a user's unfinished uploads are limited, and finished ones do not count", async (t) => {
  const deployment = await Deployment.start(t, { flags: ["--user-uploads=2"] });
  const ann = deployment.user("ann");
  for (let number = 0; number < 5; number++) await upload(ann, `finished-${number}`, Buffer.from("meow"));
  const first = await ann.create("first", 4);
  await ann.create("second", 4);
  await answers(ann.post("third", 4), 503, /uploads/);
  await answers(ann.send("DELETE", first), 204);
  await ann.create("third", 4);
});

test("an open node needs no token, but the bucket must exist", async (t) => {
  const node = await Server.start(Scope.of(t), "open");
  const sender = new Sender({ url: node.url, bucket: "new", folder: "" });
  await answers(sender.post("file", 4), 404, /bucket create/);
  await node.cli.run("bucket", "create", "new");
  await upload(sender, "file", Buffer.from("meow"), { chunkSize: 3 });
  assert.equal((await node.object("GET", "new/file")).text, "meow");
});
