// Canned ACLs mean what they do on AWS, on every front end.

import assert from "node:assert/strict";
import { test } from "node:test";

import { createPresignedPost } from "@aws-sdk/s3-presigned-post";

import { Cluster } from "./harness/cluster.mjs";
import { answers, MIB, uploadParts } from "./harness/objects.mjs";
import { assertPrivate, assertPublic } from "./harness/public.mjs";
import { postForm, send } from "./harness/wire.mjs";

const [Bucket, ACL, Body] = ["acls", "public-read", "meow"];
const named = (Key) => ({ Bucket, Key });
const publicGrants = ({ Grants }) => Grants.filter(({ Grantee }) => Grantee.URI).map(({ Permission }) => Permission);

test("acls", async (t) => {
  const cluster = await Cluster.start(t, { nodes: 3 });
  await cluster.sdk().createBucket({ Bucket, ACL });
  await cluster.sdk().putObject({ ...named("private"), Body });
  await ofBucket(t, cluster);
  await ofObjects(t, cluster);
  await ofVersions(t, cluster);
});

async function ofBucket(t, cluster) {
  const s3 = cluster.sdk();
  const anonymous = (method, rest, headers) => send(method, `${cluster.urls[1]}/${Bucket}${rest}`, { headers });

  await t.test("a bucket's ACL allows listing and writing, never reading", async () => {
    await answers(anonymous("GET", ""), "200");
    await answers(anonymous("PUT", "/new"), "403 AccessDenied");
    assert.match(await cluster.cli.run("explain", "list", `${Bucket}/p`), /bucket's ACL public-read/);
    await s3.putBucketAcl({ Bucket, ACL: "public-read-write" });
    assert.deepEqual(publicGrants(await s3.getBucketAcl({ Bucket })), ["READ", "WRITE"]);
    await answers(anonymous("PUT", "/new"), "200");
    await answers(anonymous("DELETE", "/new"), "204");
    await answers(anonymous("PUT", "/private?acl", { "x-amz-acl": ACL }), "403 AccessDenied");
    await answers(anonymous("PUT", "/new", { "x-amz-acl": ACL, "x-amz-copy-source": `${Bucket}/private` }), "403 AccessDenied");
    await assertPrivate(cluster, named("private"));
    await s3.putBucketAcl({ Bucket, ACL: "private" });
  });

  await t.test("a key without the right makes nothing public", async () => {
    const scopes = ["read,list", "create", "create,replace"];
    const keys = await Promise.all(scopes.map((verbs) => cluster.createKey("acls", `--verbs=${verbs}`)));
    for (const [index, credentials] of keys.entries()) {
      const [limited, denied] = [cluster.sdk(0, { credentials }), { name: "AccessDenied" }];
      await assert.rejects(limited.putObjectAcl({ ...named("private"), ACL }), denied, scopes[index]);
      await assert.rejects(limited.putBucketAcl({ Bucket, ACL }), denied);
      await assert.rejects(limited.createBucket({ Bucket: "acls-new", ACL }), denied);
    }
    await answers(anonymous("GET", ""), "403 AccessDenied");
    for (const Key of ["private", "absent"]) await assertPrivate(cluster, named(Key));
  });
}

async function ofObjects(t, cluster) {
  const [s3, { cli }] = [cluster.sdk(), cluster];

  for (const [Key, text] of Object.entries({ small: Body, large: Body.repeat(MIB / 2) })) {
    await t.test(`a ${Key} object is public until its ACL changes or it is replaced`, async () => {
      const name = named(Key);
      await s3.putObject({ ...name, Body: text, ACL });
      await assertPublic(cluster, name, text);
      const AccessControlPolicy = await s3.getObjectAcl(name);
      assert.deepEqual(publicGrants(AccessControlPolicy), ["READ"]);
      for (const method of ["PUT", "DELETE"]) await answers(send(method, `${cluster.urls[0]}/${Bucket}/${Key}`), "403 AccessDenied");
      await s3.putObjectAcl({ ...name, ACL: "private" });
      await assertPrivate(cluster, name);
      await s3.putObjectAcl({ ...name, AccessControlPolicy });
      await assertPublic(cluster, name, text);
      await cli.put(`${Bucket}/${Key}`, text);
      await assertPrivate(cluster, name);
    });

    await t.test(`a ${Key} object's ACL survives edits and a rename, and its copies are private`, async () => {
      const CopySource = `${Bucket}/${Key}`;
      await s3.putObjectAcl({ ...named(Key), ACL });
      await s3.copyObject({ ...named("copy"), CopySource });
      await cli.run("cp", CopySource, `${Bucket}/native-copy`);
      for (const copy of ["copy", "native-copy"]) await assertPrivate(cluster, named(copy));
      await s3.copyObject({ ...named("copy"), CopySource, ACL });
      await s3.putObjectTagging({ ...named(Key), Tagging: { TagSet: [{ Key: "a", Value: "b" }] } });
      await cli.run("set-metadata", CopySource, "--meta=a=b");
      await cli.run("mv", CopySource, `${Bucket}/moved`);
      for (const kept of ["copy", "moved"]) await assertPublic(cluster, named(kept), text);
    });
  }

  await t.test("parts, forms and presigned URLs carry an ACL", async () => {
    await s3.completeMultipartUpload(await uploadParts(s3, { ...named("parts"), ACL }, [Body]));
    await answers(postForm(await createPresignedPost(s3, { ...named("form"), Fields: { acl: ACL } }), Body), "204");
    await answers(send("PUT", cluster.wire().presign("PUT", `/${Bucket}/url?x-amz-acl=${ACL}`), { body: Body }), "200");
    for (const Key of ["parts", "form", "url"]) await assertPublic(cluster, named(Key));
    assert.match(await cli.run("explain", "read", `${Bucket}/form`), /object's ACL public-read/);
  });
}

async function ofVersions(t, cluster) {
  const [s3, name] = [cluster.sdk(), named("versioned")];

  await t.test("only the current version is public", async () => {
    await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
    const old = [await s3.putObject({ ...name, Body, ACL }), await s3.putObject({ ...name, Body: "hiss" })];
    await assertPrivate(cluster, name);
    await cluster.cli.run("versions", "restore", `${Bucket}/versioned`, old[0].VersionId);
    await assertPublic(cluster, name);
    for (const { VersionId } of old) {
      await assert.rejects(s3.putObjectAcl({ ...name, VersionId, ACL }), { name: "NotImplemented" });
      await answers(send("GET", `${cluster.urls[0]}/${Bucket}/versioned?versionId=${VersionId}`), "403 AccessDenied");
    }
  });

  await t.test("without object_acls, a stored ACL is neither enforced nor reported", async () => {
    await cluster.setBucket(Bucket, "versioning = true");
    await assertPrivate(cluster, name);
    assert.deepEqual(publicGrants(await s3.getObjectAcl(name)), []);
  });
}
