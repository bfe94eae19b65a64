// Lifecycle rules, and the expiry that they cause. S3 counts ages in days, so shorter ones come from the bucket's settings.

import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { uploadParts } from "./harness/objects.mjs";
import { assertVersions, putMarker, putVersion, versionIds } from "./harness/versions.mjs";

const DAY_MS = 86_400_000;
const LONG_AGO = new Date("2021-01-01");
const SETTINGS = `# Kept by S3's edits
[lock]

[[expire]]
id = "old"
prefix = "old/"
versions_after = "1s"
keep_versions = 1

[[expire]]
id = "tmp"
prefix = "tmp/"
after = "1s"
versions_after = "1s"
uploads_after = "1s"
`;

const rule = (fields) => ({ ID: "rule", Status: "Enabled", Filter: { Prefix: "" }, ...fields });
const BAD_RULES = [
  ["no action", "InvalidRequest", {}],
  ["zero days", "InvalidArgument", { Expiration: { Days: 0 } }],
  ["no kept versions and no days", "InvalidArgument", { NoncurrentVersionExpiration: { NewerNoncurrentVersions: 0 } }],
  ["days and a date", "InvalidRequest", { Expiration: { Days: 1, Date: LONG_AGO } }],
  ["a date at noon", "InvalidArgument", { Expiration: { Date: new Date("2021-01-01T12:00Z") } }],
  ["days and markers", "MalformedXML", { Expiration: { Days: 1, ExpiredObjectDeleteMarker: true } }],
  ["sizes that nothing has", "InvalidRequest", { Expiration: { Days: 1 }, Filter: { And: { ObjectSizeGreaterThan: 9, ObjectSizeLessThan: 5 } } }],
  ["uploads by tag", "InvalidRequest", { AbortIncompleteMultipartUpload: { DaysAfterInitiation: 1 }, Filter: { Tag: { Key: "a", Value: "b" } } }],
  ["a transition", "InvalidArgument", { Expiration: { Days: 9 }, Transitions: [{ Days: 1, StorageClass: "GLACIER" }] }],
];

test("lifecycle", async (t) => {
  const cluster = await Cluster.start(t);
  const [s3, reader] = [cluster.sdk(0), cluster.sdk(1)];
  const [Bucket, versioned] = await Promise.all([cluster.createBucket("lifecycle"), cluster.setBucket("lifecycle-versions", SETTINGS)]);
  const setRules = (Bucket, Rules) => s3.putBucketLifecycleConfiguration({ Bucket, LifecycleConfiguration: { Rules } });
  const rulesOf = async (Bucket) => (await reader.getBucketLifecycleConfiguration({ Bucket })).Rules;
  const untilVersions = (name, count) => until(`${name.Key} has ${count} versions`, async () => (await versionIds(reader, name)).length === count);

  const [temporary, held, old] = ["tmp/gone", "tmp/held", "old/cat"].map((Key) => ({ Bucket: versioned, Key }));
  await putVersion(s3, temporary, "meow");
  await uploadParts(s3, temporary, []);
  const heldVersion = await putVersion(s3, held, "meow", { ObjectLockLegalHoldStatus: "ON" });
  const heldMarker = await putMarker(s3, held);
  const history = [];
  for (const body of ["1", "2", "3", "4"]) history.unshift(await putVersion(s3, old, body));

  const rules = [
    rule({ ID: "week", Filter: { Prefix: "week/" }, Expiration: { Days: 7 } }),
    rule({ ID: "off", Status: "Disabled", Expiration: { Date: LONG_AGO } }),
    rule({ Filter: { And: { Prefix: "logs/", Tags: [{ Key: "kind", Value: "log" }], ObjectSizeGreaterThan: 3 } }, Expiration: { Date: LONG_AGO } }),
  ];

  await t.test("a rule with a past date deletes the objects that match all its filters", async () => {
    const spared = [["logs/other-tag", "meow", "kind=cat"], ["logs/small", "mew", "kind=log"], ["other", "meow", "kind=log"]];
    for (const [Key, Body, Tagging] of [...spared, ["logs/due", "meow", "kind=log"]]) await s3.putObject({ Bucket, Key, Body, Tagging });
    await setRules(Bucket, rules);
    await untilVersions({ Bucket, Key: "logs/due" }, 0);
    assert.deepEqual((await reader.listObjectsV2({ Bucket })).Contents.map(({ Key }) => Key), spared.map(([Key]) => Key));
  });

  await t.test("x-amz-expiration names the rule and the midnight after the age", async () => {
    const name = { Bucket, Key: "week/cat" };
    const { Expiration } = await s3.putObject({ ...name, Body: "meow" });
    const [{ LastModified }] = (await reader.listObjectVersions({ Bucket, Prefix: name.Key })).Versions;
    const due = new Date(Math.ceil(LastModified / DAY_MS + 7) * DAY_MS);
    assert.equal(Expiration, `expiry-date="${due.toUTCString()}", rule-id="week"`);
    assert.equal((await reader.headObject(name)).Expiration, Expiration);
    assert.equal((await reader.headObject({ Bucket, Key: "other" })).Expiration, undefined);
  });

  await t.test("a bad rule is refused, and the earlier ones are returned as they were sent", async () => {
    for (const [title, name, fields] of BAD_RULES) await assert.rejects(setRules(Bucket, [rule(fields)]), { name }, title);
    await assert.rejects(setRules(Bucket, [rules[0], rules[0]]), { name: "InvalidArgument" });
    assert.deepEqual(await rulesOf(Bucket), rules);
  });

  await t.test("a number is not cut at its first other character", async () => {
    for (const days of ["3,650", "3 650", "3.5", "3e2", "3d"]) {
      const rule = `<Rule><Status>Enabled</Status><Filter/><Expiration><Days>${days}</Days></Expiration></Rule>`;
      const { outcome } = await cluster.wire().send("PUT", `/${Bucket}?lifecycle`, { body: `<LifecycleConfiguration>${rule}</LifecycleConfiguration>` });
      assert.deepEqual([days, outcome], [days, "400 MalformedXML"]);
    }
    assert.deepEqual(await rulesOf(Bucket), rules);
  });

  await t.test("a filter that is not understood does not become the whole bucket", async () => {
    for (const filter of ["tmp/", "<And>tmp/</And>", "<Prefix/>tmp/", "<!-- old -->tmp/", "<?pi?>tmp/", "<prefix>tmp/</prefix>", "<Prefix><![CDATA[tmp/]]></Prefix>"]) {
      const rule = `<Rule><Status>Enabled</Status><Filter>${filter}</Filter><Expiration><Days>1</Days></Expiration></Rule>`;
      const { outcome } = await cluster.wire().send("PUT", `/${Bucket}?lifecycle`, { body: `<LifecycleConfiguration>${rule}</LifecycleConfiguration>` });
      assert.deepEqual([filter, outcome], [filter, "400 MalformedXML"]);
    }
    assert.deepEqual(await rulesOf(Bucket), rules);
  });

  await t.test("objects, old versions, lone markers and uploads expire, but no locked version", async () => {
    await untilVersions(temporary, 0);
    await untilVersions(old, 2);
    await until("the upload is aborted", async () => !(await reader.listMultipartUploads({ Bucket: versioned })).Uploads?.length);
    await assertVersions(reader, old, history.slice(0, 2));
    await assertVersions(reader, held, [heldVersion, heldMarker]);
  });

  await t.test("adding a rule keeps the other settings, and ages that S3 rounds to days", async () => {
    const shown = await rulesOf(versioned);
    assert.deepEqual(shown[0].NoncurrentVersionExpiration, { NoncurrentDays: 1, NewerNoncurrentVersions: 1 });
    await setRules(versioned, [...shown, rules[0]]);
    assert.match(await cluster.cli.run("bucket", "show", versioned), /# Kept by S3's edits\n\[lock\].*week\//s);
    await putVersion(s3, temporary, "meow");
    await until("the object has expired", async () => (await reader.listObjectsV2({ Bucket: versioned, Prefix: temporary.Key })).KeyCount === 0);
  });

  await t.test("deleting the configuration removes all rules", async () => {
    await Promise.all([Bucket, versioned].map((Bucket) => s3.deleteBucketLifecycle({ Bucket })));
    await assert.rejects(rulesOf(versioned), { name: "NoSuchLifecycleConfiguration" });
    assert.equal((await reader.headObject({ Bucket, Key: "week/cat" })).Expiration, undefined);
  });
});
