// Temporary credentials of users and keys. authorization.test.mjs makes every call with them.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join, resolve } from "node:path";
import { test } from "node:test";

import { S3, UploadPartCommand } from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { createPresignedPost } from "@aws-sdk/s3-presigned-post";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

import { Issuer } from "../harness/issuer.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { until } from "../harness/wait.mjs";
import { FOLDER, isolateClients } from "./harness/clients.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { addPart, answers, assertAbsent, assertBytes, MIB, uploadParts } from "./harness/objects.mjs";
import { allowing, assume, FORM, sts } from "./harness/sts.mjs";
import { postForm, REGION, send, Wire } from "./harness/wire.mjs";

const Bucket = "app";
const RULES = `allow = [
  { prefix = "users/{sub}/", verbs = ["read", "list", "create", "replace", "delete"], quota = "10Mi" },
  { prefix = "teams/{team}/", verbs = ["create"], max_size = "5Mi", types = ["image/*"] },
  { prefix = "shared/", verbs = ["list", "create"] },
  { prefix = "shared/", verbs = ["read", "replace", "delete"], owner = true },
]`;
const PART = randomBytes(6 * MIB);
const [DENIED, OVER_QUOTA] = [{ name: "AccessDenied" }, { name: "QuotaExceeded" }];
const issuer = new Issuer();
const at = (Key, more) => ({ Bucket, Key, ...more });

test("sts", async (t) => {
  const cluster = await start(t, { flags: ["--user-uploads=3", "--access-log", "--log=debug"] });
  await ofSdks(t, cluster);
  await ofRules(t, cluster);
  await ofTags(t, cluster);
  await ofVersions(t, cluster);
  await ofTokens(t, cluster);

  await t.test("no token is logged", () => {
    const log = cluster.nodes.map(({ program }) => program.stderr).join("");
    assert(/user default:ann.*AssumeRoleWithWebIdentity/.test(log));
    assert.deepEqual(log.match(/.*(hft_[\w-]{20}|eyJhbGci).*/g), null);
  });
});

test("a user's session has a user's rate, and a key's has none", async (t) => {
  const { urls: [url], admin } = await start(t, { nodes: 1, flags: ["--user-rate=1"] });
  const sessions = [];
  for (const caller of [issuer.token("ann"), admin, issuer.token("bob")]) sessions.push(await assume(url, caller));
  const [ann, key, bob] = sessions.map((session) => (user) => new Wire(url, session).send("GET", `/app?prefix=users/${user}/`));
  const burst = (request) => Array.from({ length: 60 }, () => request("ann"));
  const isLimited = (request) => Promise.any(burst(request).map((each) => answers(each, "503 SlowDown")));
  await isLimited(ann);
  await isLimited(() => sts(url, issuer.token("ann")));
  await Promise.all([bob("bob"), ...burst(key)].map((each) => answers(each, "200")));
});

async function start(t, options) {
  const cluster = await Cluster.start(t, options);
  await Promise.all([issuer.register(cluster.cli), cluster.setBucket(Bucket, RULES)]);
  return cluster;
}

async function ofSdks(t, cluster) {
  const signIn = async (t, user) => {
    t.after(isolateClients);
    Object.assign(process.env, {
      AWS_WEB_IDENTITY_TOKEN_FILE: resolve(cluster.path(), await cluster.cli.file(`${issuer.token(user)}\n`)),
      AWS_ROLE_ARN: "arn:aws:iam::000000000000:role/any",
      AWS_ENDPOINT_URL_STS: cluster.urls[0],
      AWS_ENDPOINT_URL: cluster.urls[1],
      AWS_REGION: REGION,
    });
  };

  await t.test("boto3 from its variables", async (t) => {
    await signIn(t, "ann");
    const key = await cluster.createKey("catalog", `--bucket=${await cluster.createBucket("lake")}`);
    await cluster.run("python3", join(FOLDER, "boto3_sts.py"), key.accessKeyId, key.secretAccessKey);
  });

  await t.test("the SDK for JavaScript from its variables", async (t) => {
    await signIn(t, "joe");
    const [client, name] = [new S3({ requestChecksumCalculation: "WHEN_REQUIRED" }), at("users/joe/large")];
    t.after(() => client.destroy());
    await new Upload({ client, params: { ...name, Body: PART } }).done();
    await assertBytes(client, name, PART);
    assert.match(await cluster.cli.run("stat", `app/${name.Key}`), /user:default:joe/);
    assert.deepEqual((await client.listBuckets({})).Buckets.map(({ Name }) => Name), [Bucket]);
    await assert.rejects(client.getObject(at("users/ann/large")), DENIED);
    await assert.rejects(client.copyObject(at("users/joe/copy", { CopySource: `app/${name.Key}` })), OVER_QUOTA);
    await answers(postForm(await createPresignedPost(client, at("users/joe/form")), PART), "403 QuotaExceeded");
    const part = new UploadPartCommand({ ...(await uploadParts(client, name, [])), PartNumber: 1 });
    await answers(send("PUT", await getSignedUrl(client, part), { body: "part" }), "200");
  });
}

async function ofRules(t, cluster) {
  const as = async (user, claims) => cluster.sdk(1, { credentials: await assume(cluster.urls[0], issuer.token(user, claims)), maxAttempts: 1 });

  await t.test("parts count towards their user's quota, and no other's", async () => {
    const [cat, dan] = [await as("cat"), await as("dan")];
    const [first, second] = [await uploadParts(cat, at("users/cat/1"), [PART]), await uploadParts(cat, at("users/cat/2"), [])];
    for (const upload of [first, second]) await assert.rejects(addPart(cat, upload, 2, PART), OVER_QUOTA);
    await assert.rejects(cat.putObject(at("users/cat/3", { Body: PART })), OVER_QUOTA);
    await dan.completeMultipartUpload(await uploadParts(dan, at("users/dan/1"), [PART]));
    await dan.putObject(at("users/dan/2", { Body: PART.subarray(3 * MIB) }));
    await cat.abortMultipartUpload(first);
    await addPart(cat, second, 1, PART);
  });

  await t.test("parts that are sent at once stay within the quota", async () => {
    const max = await as("max");
    const upload = await uploadParts(max, at("users/max/cat"), []);
    const fitting = [1, 2];
    await Promise.all(fitting.map((number) => addPart(max, upload, number, PART.subarray(0, 1.5 * MIB))));
    // One more fits. Each counts the others' bytes in flight, so that one may be refused too.
    const competing = [3, 4, 5, 6, 7];
    const results = await Promise.allSettled(competing.map((number) => addPart(max, upload, number, PART)));
    const stored = competing.filter((_, index) => results[index].status === "fulfilled");
    assert(stored.length <= 1, `the parts ${stored} exceed the quota`);
    for (const { reason } of results.filter(({ status }) => status === "rejected")) assert.equal(reason.name, OVER_QUOTA.name);
    assert.deepEqual((await max.listParts(upload)).Parts.map(({ PartNumber }) => PartNumber), [...fitting, ...stored]);
  });

  await t.test("user-uploads counts the uploads of all of a user's sessions", async () => {
    const begin = async (user) => uploadParts(await as(user), at(`users/${user}/cat`), ["part"]);
    const [eve, first, second] = [await as("eve"), await begin("eve"), await begin("eve"), await begin("eve")];
    await assert.rejects(begin("eve"), { name: "SlowDown" });
    await Promise.all([eve.abortMultipartUpload(first), eve.completeMultipartUpload(second)]);
    for (const user of ["eve", "eve", "fay"]) await begin(user);
  });

  await t.test("another user's upload is unreachable, even in a shared folder", async () => {
    const [gil, hal] = [await as("gil"), await as("hal")];
    const upload = await uploadParts(gil, at("shared/upload"), ["of gil"]);
    for (const call of ["uploadPart", "listParts", "completeMultipartUpload", "abortMultipartUpload"]) {
      await assert.rejects(hal[call]({ ...upload, PartNumber: 1, Body: "of hal" }), { name: "NoSuchUpload" }, call);
    }
    const listed = async (s3) => (await s3.listMultipartUploads({ Bucket, Prefix: "shared/" })).Uploads?.length ?? 0;
    assert.deepEqual(await Promise.all([gil, hal, cluster.sdk()].map(listed)), [1, 0, 1]);
    await gil.completeMultipartUpload(upload);
    await assert.rejects(hal.completeMultipartUpload(upload), { name: "NoSuchUpload" });
    await assertBytes(gil, upload, "of gil");
  });

  await t.test("only its owner reads, replaces or deletes an object", async () => {
    const [ida, jan, name, CopySource] = [await as("ida"), await as("jan"), at("shared/owned"), "app/shared/owned"];
    const early = await uploadParts(jan, name, ["of jan"]);
    await ida.putObject({ ...name, Body: "of ida" });
    for (const call of ["completeMultipartUpload", "putObject", "deleteObject", "getObject", "getObjectAttributes"]) {
      await assert.rejects(jan[call]({ ...early, Body: "of jan", ObjectAttributes: ["ETag"] }), DENIED, call);
    }
    const own = await uploadParts(jan, at("users/jan/copy"), []);
    for (const call of ["copyObject", "uploadPartCopy"]) await assert.rejects(jan[call]({ ...own, PartNumber: 1, CopySource }), DENIED, call);
    assert.equal((await jan.deleteObjects({ Bucket, Delete: { Objects: [{ Key: name.Key }] } })).Errors[0].Code, DENIED.name);
    await assertBytes(ida, name, "of ida");
    await ida.completeMultipartUpload(await uploadParts(ida, name, ["again"]));
    await ida.copyObject(at("users/ida/copy", { CopySource }));
    await assertBytes(ida, at("users/ida/copy"), "again");
    await ida.deleteObject(name);
    await assertAbsent(cluster.sdk(), name);
  });

  await t.test("a rule's claims, types, size and verbs hold for parts", async () => {
    const [kim, name] = [await as("kim", { team: "red" }), at("teams/red/cat", { ContentType: "image/png" })];
    const upload = async (name, parts) => kim.completeMultipartUpload(await uploadParts(kim, name, parts));
    for (const other of [{ Key: "teams/blue/cat" }, { ContentType: "text/html" }]) await assert.rejects(upload({ ...name, ...other }, ["x"]), DENIED);
    await assert.rejects(upload(name, [PART.subarray(MIB), "x"]), { name: "EntityTooLarge" });
    await upload(name, ["first"]);
    await assert.rejects(upload(name, ["second"]), { name: "PreconditionFailed" });
    await assertBytes(cluster.sdk(), name, "first");
  });

  await t.test("a user neither publishes, locks nor purges", async () => {
    const [lee, name] = [await as("lee"), { Bucket: await cluster.setBucket("locked", `object_acls = true\n${RULES}\n[lock]`), Key: "users/lee/cat" }];
    const retention = { ObjectLockMode: "COMPLIANCE", ObjectLockRetainUntilDate: new Date("2100-01-01") };
    const { VersionId } = await lee.putObject({ ...name, Body: "meow" });
    await assert.rejects(lee.deleteObject({ ...name, VersionId }), DENIED);
    for (const more of [retention, { ObjectLockLegalHoldStatus: "ON" }, { ACL: "public-read" }]) {
      for (const call of ["putObject", "createMultipartUpload"]) await assert.rejects(lee[call]({ ...name, Body: "", ...more }), DENIED, `${call} ${Object.keys(more)}`);
    }
  });
}

async function ofTags(t, cluster) {
  const as = async (user) => cluster.sdk(1, { credentials: await assume(cluster.urls[0], issuer.token(user, { team: "red" })), maxAttempts: 1 });
  const ned = await as("ned");
  const Tagging = { TagSet: [{ Key: "by", Value: "call" }] };
  const tagsOf = async (s3, name) => (await s3.getObjectTagging(name)).TagSet.map(({ Value }) => Value);

  await t.test("a user tags its files with a put and with the tagging calls", async () => {
    for (const name of [at("users/ned/tagged"), at("shared/tagged")]) {
      await ned.putObject({ ...name, Body: "x", Tagging: "by=put" });
      assert.deepEqual(await tagsOf(ned, name), ["put"]);
      await ned.putObjectTagging({ ...name, Tagging });
      assert.deepEqual(await tagsOf(ned, name), ["call"]);
      await ned.deleteObjectTagging(name);
      assert.deepEqual(await tagsOf(ned, name), []);
    }
  });

  await t.test("the tagging calls reach no inbox, other owner's file, public file or old version", async () => {
    const Bucket = await cluster.setBucket("tags", `versioning = true
      allow = [
        { prefix = "public/", verbs = ["read", "create", "replace"], anonymous = true },
        { prefix = "{sub}/", verbs = ["read", "create", "replace", "history"] },
      ]`);
    const put = (s3, name) => s3.putObject({ ...name, Body: "x", ContentType: "image/png", Tagging: "by=put" });
    const inbox = at("teams/red/tagged");
    const foreign = at("shared/of-ola");
    const open = { Bucket, Key: "public/tagged" };
    const own = { Bucket, Key: "ned/tagged" };
    const { VersionId } = await put(ned, own);
    await Promise.all([put(ned, inbox), put(await as("ola"), foreign), put(ned, open), put(ned, own)]);
    for (const name of [inbox, foreign, open, { ...own, VersionId }]) {
      for (const call of ["getObjectTagging", "putObjectTagging", "deleteObjectTagging"]) await assert.rejects(ned[call]({ ...name, Tagging }), DENIED, `${call} ${name.Key}`);
      assert.deepEqual(await tagsOf(cluster.sdk(), name), ["put"]);
    }
  });
}

async function ofVersions(t, cluster) {
  const admin = cluster.sdk();
  const Bucket = await cluster.setBucket("versioned", "versioning = true");
  const current = { Bucket, Key: "cat" };
  const Tagging = { TagSet: [{ Key: "a", Value: "b" }] };
  const PLAIN = ["GetObject", "PutObject", "DeleteObject", "ListBucket", "GetObjectTagging", "PutObjectTagging", "DeleteObjectTagging"];
  async function outcomeWith(actions, call, input) {
    const policy = allowing(actions.map((action) => `s3:${action}`), "*");
    const s3 = cluster.sdk(1, { credentials: await assume(cluster.urls[0], cluster.admin, policy), maxAttempts: 1 });
    try {
      const { Body, Errors } = await s3[call](input);
      await Body?.transformToString();
      return Errors?.[0]?.Code ?? "allowed";
    } catch (error) {
      // The response to a HEAD has only a status.
      return call === "headObject" && error.$metadata.httpStatusCode === 403 ? DENIED.name : error.name;
    }
  }

  for (const [call, action, inputOf = (old) => ({ ...old, Tagging })] of [
    ["getObject", "GetObjectVersion"],
    ["headObject", "GetObjectVersion"],
    ["copyObject", "GetObjectVersion", ({ Key, VersionId }) => ({ Bucket, Key: "copy", CopySource: `${Bucket}/${Key}?versionId=${VersionId}` })],
    ["deleteObject", "DeleteObjectVersion"],
    ["deleteObjects", "DeleteObjectVersion", (old) => ({ Bucket, Delete: { Objects: [old] } })],
    ["listObjectVersions", "ListBucketVersions"],
    ["getObjectTagging", "GetObjectVersionTagging"],
    ["putObjectTagging", "PutObjectVersionTagging"],
    ["deleteObjectTagging", "DeleteObjectVersionTagging"],
  ]) {
    await t.test(`a session's ${call} reaches an old version only with s3:${action}`, async () => {
      const { VersionId } = await admin.putObject({ ...current, Body: "old" });
      await admin.putObject({ ...current, Body: "new" });
      const old = { ...current, VersionId };
      // A call on tags also needs the right to read its version.
      const others = action.endsWith("Tagging") ? [...PLAIN, "GetObjectVersion"] : PLAIN;
      assert.equal(await outcomeWith(others, call, inputOf(old)), DENIED.name);
      await assertBytes(admin, old, "old");
      assert.equal(await outcomeWith([...others, action], call, inputOf(old)), "allowed");
    });
  }

  await t.test("the plain actions still read and delete the current object", async () => {
    assert.equal(await outcomeWith(["GetObject"], "getObject", current), "allowed");
    assert.equal(await outcomeWith(["DeleteObject"], "deleteObject", current), "allowed");
    await assertAbsent(admin, current);
  });
}

async function ofTokens(t, cluster) {
  const { urls: [url, otherUrl], admin } = cluster;
  const jwt = issuer.token("ann");
  const [ann, again, ofAdmin] = await Promise.all([jwt, jwt, admin].map((caller) => assume(url, caller)));
  const list = (session) => new Wire(otherUrl, session).send("GET", "/app?prefix=users/ann/");
  const token = ann.sessionToken;

  for (const [cause, caller, fields, outcome = "400 ValidationError"] of [
    [/expired/, issuer.token("ann", { exp: 1 }), {}, "400 ExpiredTokenException"],
    [/logout token/, issuer.token("ann", { events: { "http://schemas.openid.net/event/backchannel-logout": {} } }), {}, "400 InvalidIdentityToken"],
    [/signature/, new Issuer().token("ann"), {}, "400 InvalidIdentityToken"],
    [/JWT/, "", {}, "400 InvalidIdentityToken"],
    [/must be a JWT/, admin.secretAccessKey, {}, "400 InvalidIdentityToken"],
    [/S3 signature/, token, {}, "400 InvalidIdentityToken"],
    [/needs a signature/, jwt, { Action: "AssumeRole" }, "403 AccessDenied"],
    [/begins a session/, ann, {}, "403 AccessDenied"],
    [/lasting access key/, ofAdmin, {}, "403 AccessDenied"],
    [/only actions/, admin, { Action: "GetSessionToken" }, "400 InvalidAction"],
    [/1 to 43200/, jwt, { DurationSeconds: 43_201 }],
    [/not a number/, jwt, { DurationSeconds: -1 }],
    [/Policy narrows only/, jwt, allowing("s3:GetObject", "app/*")],
    [/GetObjet/, admin, allowing("s3:GetObjet", "app/*", { Effect: "Deny" })],
    [/1 to 43200/, admin, { DurationSeconds: 86_400 }],
    [/IpAddress/, admin, allowing("s3:GetObject", "app/*", { Condition: { IpAddress: { "aws:SourceIp": "127.0.0.1" } } })],
    [/policy is invalid/, admin, { Policy: "" }],
    [/12 KiB/, admin, allowing("s3:*", "app", { Sid: "x".repeat(13_000) })],
  ]) {
    await t.test(`STS refuses with "${cause.source}"`, async () => assert.match((await answers(sts(url, caller, fields), outcome)).body, cause));
  }

  await t.test("a word in a refusal's message does not choose its code", async () => {
    const iss = "https://passports.test";
    await cluster.cli.run("issuer", "set", "passports", `--url=${iss}`, "--audience=my passport has expired", "--secret-file", await cluster.cli.file(issuer.secret));
    const { body } = await answers(sts(url, issuer.token("ann", { iss })), "400 InvalidIdentityToken");
    assert.match(body, /my passport has expired/);
  });

  await t.test("a session's Deny wins over its Allow", async () => {
    const on = (Effect, keys) => ({ Effect, Action: "s3:PutObject", Resource: `arn:aws:s3:::app/${keys}` });
    const Policy = JSON.stringify({ Statement: [on("Allow", "*"), on("Deny", "*.exe")] });
    const wire = new Wire(otherUrl, await assume(url, admin, { Policy }));
    await answers(wire.send("PUT", "/app/tools/a.txt"), "200");
    await answers(wire.send("PUT", "/app/tools/a.exe"), "403 AccessDenied");
  });

  await t.test("a Deny of an action on ACLs holds, although the actions on policies allow the call", async () => {
    const Resource = ["arn:aws:s3:::app", "arn:aws:s3:::app/*"];
    await answers(new Wire(url, admin).send("PUT", "/app/with-acl"), "200");
    for (const [action, method, path] of [["GetBucketAcl", "GET", "/app"], ["PutBucketAcl", "PUT", "/app"], ["GetObjectAcl", "GET", "/app/with-acl"], ["PutObjectAcl", "PUT", "/app/with-acl"]]) {
      const Policy = JSON.stringify({ Statement: [{ Effect: "Allow", Action: "s3:*", Resource }, { Effect: "Deny", Action: `s3:${action}`, Resource }] });
      const wire = new Wire(otherUrl, await assume(url, admin, { Policy }));
      const { body } = await answers(wire.send(method, `${path}?acl`, { headers: method === "PUT" ? { "x-amz-acl": "private" } : {} }), "403 AccessDenied");
      assert.match(body, new RegExp(`denies s3:${action}`));
    }
  });

  await t.test("If-Range with a date does not join the bytes of two writes in one second", async () => {
    const wire = new Wire(url, admin);
    await answers(wire.send("PUT", "/app/ranged", { body: "whole" }), "200");
    const { headers } = await answers(wire.send("HEAD", "/app/ranged"), "200");
    const rest = (validator) => wire.send("GET", "/app/ranged", { headers: { range: "bytes=2-", "if-range": validator } });
    await answers(rest(headers.etag), "206");
    await answers(rest(headers["last-modified"]), "200");
  });

  await t.test("the largest session works", async () => {
    await answers(list(await assume(url, admin, allowing("s3:*", "app", { Sid: "x".repeat(11_900) }))), "200");
  });

  await t.test("AssumeRole's signature covers its body", async () => {
    const headers = { ...FORM, "x-amz-content-sha256": "UNSIGNED-PAYLOAD" };
    await answers(new Wire(url, admin, REGION, "sts").send("POST", "/", { headers, body: "Action=AssumeRole" }), "403 SignatureDoesNotMatch");
  });

  await t.test("STS takes parameters in its URL, and caches keep no answer", async () => {
    const { headers } = await answers(send("GET", `${url}/?Action=AssumeRoleWithWebIdentity&WebIdentityToken=${jwt}`), "200");
    assert.match(headers["cache-control"], /no-store/);
  });

  await t.test("a session token works only unaltered, with its own id and secret", async () => {
    const flipped = token.slice(0, 50) + (token[50] === "A" ? "B" : "A") + token.slice(51);
    for (const sessionToken of [flipped, token.slice(0, -4), "hft_", jwt, again.sessionToken, ofAdmin.sessionToken]) {
      await answers(list({ ...ann, sessionToken }), "400 InvalidToken");
    }
    await answers(list({ ...ann, sessionToken: undefined }), "403 InvalidAccessKeyId");
    await answers(list({ ...ofAdmin, secretAccessKey: ann.secretAccessKey }), "403 SignatureDoesNotMatch");
    await answers(send("GET", `${url}/app/users/ann/large?X-Amz-Security-Token=${token}`), "403 AccessDenied");
    for (const each of [token, ann.secretAccessKey, `${token}.${ann.secretAccessKey}`]) {
      await answers(send("GET", `${url}/o/app/users/ann/large`, { headers: bearer(each) }), "401");
    }
    assert(!Buffer.from(token.slice(4), "base64url").includes('"ann"'));
  });

  await t.test("a user or a narrowed admin key does not administer", async () => {
    for (const session of [ann, await assume(url, admin, allowing("s3:*", "*"))]) {
      await answers(new Wire(url, session).send("GET", "/minio/admin/v3/list-canned-policies"), "403");
    }
  });

  await t.test("a session expires", async () => {
    const brief = await assume(url, jwt, { DurationSeconds: 1 });
    await until("its token is refused", async () => (await list(brief)).outcome === "400 ExpiredToken");
  });

  await t.test("a session ends with its key or its issuer", async () => {
    for (const [session, ...command] of [[ofAdmin, "key", "revoke", admin.accessKeyId], [ann, "issuer", "delete", "default"]]) {
      await answers(list(session), "200");
      await cluster.cli.run(...command);
      await answers(list(session), "403 AccessDenied");
    }
    await new Issuer().register(cluster.cli);
    await answers(list(ann), "403 AccessDenied");
  });
}
