// Every S3 call with every kind of caller. A call in calls.rs without a row in harness/calls.mjs fails the suite.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { read } from "../docs/markdown.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { assertEveryCallHasRow, Bucket, CALLS, CopySource, MATRIX, NAME } from "./harness/calls.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { answers, assertAbsent, uploadParts } from "./harness/objects.mjs";
import { allow, policyOf } from "./harness/public.mjs";
import { allowing, assume } from "./harness/sts.mjs";
import { postForm, send } from "./harness/wire.mjs";

const RESERVED = "holdfast.system.5f1c9a7e";

/** The flags of each caller's key. There are also "anonymous" and the sessions of `clientsOf`. */
const KEYS = {
  revoked: ["--role=admin"],
  monitor: ["--role=monitor"],
  "other-bucket": ["--bucket=elsewhere"],
  "other-prefix": [`--bucket=${Bucket}`, "--prefix=bob/"],
  "read-only": [`--bucket=${Bucket}`, "--verbs=read,list"],
  owner: [`--bucket=${Bucket}`, "--prefix=ann/"],
  scopes: ["--scope=elsewhere", `--scope=read,list:${Bucket}/ann/`, `--scope=create,replace,delete:${Bucket}/ann/`],
  "crossed-scopes": ["--scope=elsewhere/ann/", `--scope=${Bucket}/bob/`],
  admin: ["--role=admin"],
};
/** Callers with the rights of one in the matrix. */
const LIKE = { scopes: "owner", "crossed-scopes": "other-prefix", "owner-session": "owner", "admin-session": "admin" };
const FOR_ALL_USERS = "listBuckets createBucket headBucket getBucketLocation getBucketVersioning";
/** All calls that the other sessions may make. */
const CALLS_OF = {
  "narrowed-session": "getObject headObject",
  "other-user": FOR_ALL_USERS,
  user: `${FOR_ALL_USERS} putObject postObject copyObject getObject headObject getObjectAttributes deleteObject deleteObjects
    listObjects listObjectsV2 listObjectVersions listMultipartUploads getObjectTagging putObjectTagging deleteObjectTagging
    createMultipartUpload uploadPart uploadPartCopy listParts completeMultipartUpload abortMultipartUpload`,
};

test("authorization", async (t) => {
  const cluster = await Cluster.start(t);
  const clients = await clientsOf(cluster);
  const { admin } = clients;
  await cluster.setBucket(Bucket, 'allow = [{ prefix = "{sub}/", verbs = ["read", "list", "create", "replace", "delete"] }]');
  await admin.putObject({ Bucket, Key: "ann/source", Body: "source" });

  await t.test("every call has a row, and is documented", () => {
    assertEveryCallHasRow();
    assert.deepEqual(CALLS.filter((call) => !new RegExp(`\\b${call}\\b`).test(read("docs/s3.md"))), []);
  });

  // Users write to this bucket, so it cannot be a website.
  const rows = { ...MATRIX, putBucketWebsite: { ...MATRIX.putBucketWebsite, error: "InvalidArgument" } };
  for (const [call, { allowed, error = "ok", input, needsUpload }] of Object.entries(rows)) {
    await t.test(call, async () => {
      await admin.putObject({ ...NAME, Body: "old", Tagging: "x=1&y=2" });
      const isAllowed = (caller) => CALLS_OF[caller]?.split(/\s+/).includes(call) ?? allowed.includes(LIKE[caller] ?? caller);
      const prepare = async (s3) => ({ ...(needsUpload ? await uploadParts(s3, NAME, ["part"]) : NAME), ...input });
      const request = await prepare(admin);
      for (const caller of Object.keys(clients).filter((caller) => !isAllowed(caller))) {
        const code = caller === "revoked" ? "InvalidAccessKeyId" : "AccessDenied";
        assert.deepEqual([caller, await attempt(clients[caller], call, request)], [caller, call.startsWith("head") ? 403 : code]);
      }
      const { Body, TagCount } = await admin.getObject(NAME);
      assert.deepEqual([await Body.transformToString(), TagCount], ["old", 2]);
      if (needsUpload) assert.equal((await admin.listParts(request)).Parts.length, 1);
      for (const caller of Object.keys(clients).filter(isAllowed)) {
        assert.deepEqual([caller, await attempt(clients[caller], call, await prepare(caller === "user" ? clients.user : admin))], [caller, error]);
      }
    });
  }

  await t.test("a key stays in its scope in copies, upload ids and listings", async () => {
    const bob = clients["other-prefix"];
    const own = await uploadParts(bob, { Bucket, Key: "bob/copy" }, []);
    await assert.rejects(bob.copyObject({ ...own, CopySource }), { name: "AccessDenied" });
    await assert.rejects(bob.uploadPartCopy({ ...own, PartNumber: 1, CopySource }), { name: "AccessDenied" });
    const foreign = await uploadParts(admin, NAME, ["part"]);
    await assert.rejects(bob.completeMultipartUpload({ ...foreign, Key: own.Key }), { name: "NoSuchUpload" });
    await assertAbsent(admin, own);
    await assert.rejects(bob.listObjectsV2({ Bucket }), { name: "AccessDenied" });
    assert.deepEqual((await clients["other-bucket"].listBuckets({})).Buckets, []);
  });

  await t.test("the reserved bucket is closed even to an admin", async () => {
    const upload = await uploadParts(admin, NAME, ["part"]);
    const part = { Bucket: RESERVED, Key: `parts/${Bucket}:${upload.UploadId}/00001` };
    for (const [call, { input }] of Object.entries(MATRIX).filter(([call]) => call !== "listBuckets")) {
      const outcome = await attempt(admin, call, { ...upload, ...part, ...input, Policy: policyOf(allow("GetObject", `${RESERVED}/*`)) });
      assert.deepEqual([call, outcome], [call, call.startsWith("head") ? 400 : "InvalidArgument"]);
    }
    await assert.rejects(admin.copyObject({ ...NAME, CopySource: `${RESERVED}/${part.Key}` }), { name: "InvalidArgument" });
    assert(!(await admin.listBuckets({})).Buckets.some(({ Name }) => Name === RESERVED));
  });

  await t.test("a bucket's rules and limits apply", async () => {
    await cluster.cli.run("bucket", "set", Bucket, await cluster.cli.file('public_read = true\nmax_size = "1Ki"\n[lock]'));
    await answers(send("GET", `${cluster.urls[0]}/${CopySource}`), "200");
    await answers(send("PUT", `${cluster.urls[0]}/${CopySource}`), "403 AccessDenied");
    await answers(send("GET", `${cluster.urls[0]}/${Bucket}`), "403 AccessDenied");
    await assert.rejects(admin.putObject({ ...NAME, Body: Buffer.alloc(1025) }), { name: "EntityTooLarge" });
    await assert.rejects(uploadParts(admin, NAME, [Buffer.alloc(1025)]), { name: "EntityTooLarge" });
  });
});

async function clientsOf(cluster) {
  const anonymous = cluster.sdk(1, { signer: { sign: async (request) => request } });
  anonymous.postObject = ({ Bucket, Key }) => post({ url: `${cluster.urls[1]}/${Bucket}`, fields: { key: Key } });
  // Without a signature, "/" is the console. That gives away no bucket.
  anonymous.listBuckets = async () => {
    const { body } = await send("GET", `${cluster.urls[1]}/?x-id=ListBuckets`);
    return body.includes("ListAllMyBucketsResult") ? {} : { Errors: [{ Code: "AccessDenied" }] };
  };
  const issuer = new Issuer();
  await issuer.register(cluster.cli);
  const keys = Object.fromEntries(Object.entries(KEYS).map(([caller, flags]) => [caller, cluster.createKey(`matrix-${caller}`, ...flags)]));
  const sessions = {
    "owner-session": assume(cluster.urls[0], await keys.owner),
    "admin-session": assume(cluster.urls[0], cluster.admin),
    "narrowed-session": assume(cluster.urls[0], cluster.admin, allowing("s3:GetObject", `${Bucket}/ann/*`)),
    "other-user": assume(cluster.urls[0], issuer.token("bob")),
    user: assume(cluster.urls[0], issuer.token("ann")),
  };
  const signed = Object.entries({ ...keys, ...sessions }).map(async ([caller, pending]) => {
    const credentials = await pending;
    // Otherwise the SDK puts a bucket with dots, like the reserved one, in front of the IP address.
    const s3 = cluster.sdk(1, { credentials, forcePathStyle: true });
    s3.postObject = async (name) => post(await createPresignedPost(s3, name));
    if (caller === "revoked") {
      await s3.listBuckets({});
      await cluster.cli.run("key", "revoke", credentials.accessKeyId);
    }
    return [caller, s3];
  });
  return { anonymous, ...Object.fromEntries(await Promise.all(signed)) };
}

/** Reports a refusal in the shape of DeleteObjects' output. */
async function post(form) {
  const { outcome } = await postForm(form, "new");
  return outcome === "204" ? {} : { Errors: [{ Code: outcome.split(" ").at(-1) }] };
}

/** "ok" or the error code. The response to a HEAD has only a status. */
async function attempt(s3, call, input) {
  try {
    const { Body, Errors } = await s3[call](input);
    await Body?.transformToString();
    return Errors?.[0]?.Code ?? "ok";
  } catch (error) {
    if (!error.$metadata) throw error;
    return call.startsWith("head") ? error.$metadata.httpStatusCode : error.name;
  }
}
