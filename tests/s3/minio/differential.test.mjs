// Holdfast never allows what MinIO denies, over generated policies and requests. HOLDFAST_SEED=N runs that seed alone.

import assert from "node:assert/strict";
import http from "node:http";
import { test } from "node:test";

import { full } from "../../harness/settings.mjs";
import { digest } from "../harness/wire.mjs";
import { Attempt, element, FRESH, LOCKED, PLAIN, PUBLIC, REQUESTS, SCRATCH } from "./requests.mjs";
import { allow, policy, Store, secretOf } from "./stores.mjs";

const ALONE = process.env.HOLDFAST_SEED;
const SEEDS = ALONE ? [ALONE] : Array.from({ length: full ? 60 : 8 }, (_, seed) => seed);
/** Requests that Holdfast keeps for administrators. */
const FOR_ADMINS = /^(PUT|DELETE) \?|bypass|with locks|LegalHold off/;
const USUAL_ACTIONS = "* * Get* Put* List* Delete* GetObject* GetObject GetObject PutObject PutObject DeleteObject ListBucket".split(" ");
const ACTIONS = `AbortMultipartUpload BypassGovernanceRetention CreateBucket DeleteBucket DeleteObjectTagging DeleteObjectVersion
  DeleteObjectVersionTagging GetBucket* GetBucketLocation GetBucketNotification GetBucketObjectLockConfiguration GetBucketPolicy
  GetBucketPolicyStatus GetBucketTagging GetBucketVersioning GetEncryptionConfiguration GetLifecycleConfiguration GetObjectAttributes
  GetObjectLegalHold GetObjectRetention GetObjectTagging GetObjectVersion GetObjectVersion* GetObjectVersionAttributes
  GetObjectVersionTagging HeadBucket ListAllMyBuckets ListBucketMultipartUploads ListBucketVersions ListMultipartUploadParts
  ListenBucketNotification ListenNotification PutBucketPolicy PutBucketTagging PutObjectLegalHold PutObjectRetention PutObjectTagging
  PutObjectVersionTagging`.split(/\s+/);

// MinIO may reset a connection that it has denied a request on.
http.globalAgent = new http.Agent({ keepAlive: false });

class Generator {
  #count = 0;

  constructor(seed) {
    this.seed = seed;
    this.keys = ["a/", "a/b/", "ab", "A/", ""].map((start) => `${start}${seed}.txt`);
  }

  pick(items) {
    return items[digest("sha256", `${this.seed} ${this.#count++}`, "buffer").readUInt32BE() % items.length];
  }

  some(counts, make) {
    return Array.from({ length: this.pick(counts) }, make);
  }

  policy() {
    return policy(...this.some([1, 2, 3, 4], () => this.statement()));
  }

  statement() {
    const resources = this.some([1, 2, 3], () => this.resource()).join(" ");
    const operator = this.pick(["StringLike", "StringEquals", "", "", "", "", "", ""]);
    if (!operator) return allow(this.some([1, 2, 4, 8], () => this.pick(this.pick([USUAL_ACTIONS, ACTIONS]))).join(" "), resources);
    const prefixes = [...new Set(this.some([1, 2, 3], () => this.pick(["", "*", "a", "a*", "a/", "a/*", "a/b/*"])))];
    return allow(this.pick(["ListBucket", "ListBucket", "ListBucketVersions", "*"]), resources, { Condition: { [operator]: { "s3:prefix": prefixes } } });
  }

  resource() {
    const named = this.pick([PLAIN, PLAIN, LOCKED, LOCKED, PUBLIC, FRESH]);
    const rest = this.pick(["", "", "/", "/*", "/*", "*", "/a*", "/a/*", "/a/", "/a/b/*", `/${this.pick(this.keys)}`]);
    return this.pick([named + rest, named + rest, this.pick(["*", "*", "*/*", "app*", "app-*/*"])]);
  }

  target(buckets) {
    return {
      bucket: this.pick(buckets),
      key: this.pick(this.keys),
      source: `/${this.pick([PLAIN, LOCKED, PUBLIC])}/${this.pick(this.keys)}.source`,
      prefix: this.pick([undefined, undefined, "", "a", "a/", "a/b/", "b/"]),
      isPresigned: this.pick([true, false, false]),
    };
  }
}

async function prepare(store) {
  await store.run(`mc mb s/${PLAIN} s/${PUBLIC}; mc mb --with-lock s/${LOCKED} s/${SCRATCH}; mc anonymous set download s/${PUBLIC}`);
  for (const name of ["first", "second"]) await store.putPolicy(name, policy(allow("*", "*")));
  await store.addUser("one", "first");
  await store.addUser("two", "first second");
  await store.addService("heir", "two");
  await store.addService("service", "two");
  return store;
}

async function assume(store, name, text) {
  const answer = await store.run(`curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:sts -u ${name}:${secretOf(name)} ${store.url}/ \
    -d Action=AssumeRole -d Version=2011-06-15 --data-urlencode Policy@${store.file(text)}`);
  return { wire: store.wire(element("AccessKeyId", answer), element("SecretAccessKey", answer)), token: element("SessionToken", answer) };
}

/** Sets the policies, and resolves to the callers by name. */
async function callersWith(store, { first, second, narrowing }) {
  await store.putPolicy("first", first);
  await store.putPolicy("second", second);
  await store.run(`mc admin user svcacct edit s service --policy ${store.file(narrowing)}`);
  const keys = ["one", "two", "heir", "service"].map((name) => [name, { wire: store.wire(name) }]);
  return { ...Object.fromEntries(keys), session: await assume(store, "two", narrowing) };
}

/** A 404 tells that something is absent, which is an answer too. */
const isAllowed = ({ outcome }) => /^(20|404)|NotFound/.test(outcome);

test("Holdfast never allows what MinIO denies", async (t) => {
  const stores = await Promise.all([Store.start(t).then(prepare), Store.startMinio(t).then(prepare)]);
  const results = [];
  async function compare(generator, callersOf, onlyBucket) {
    const callers = await Promise.all(stores.map(callersOf));
    for (const { name, perform, buckets } of REQUESTS) {
      const [caller, target] = [generator.pick(Object.keys(callers[0])), generator.target(buckets.includes(onlyBucket) ? [onlyBucket] : buckets)];
      const answers = await Promise.all(stores.map((store, at) => perform(new Attempt(store, callers[at][caller], target))));
      const [holdfast, minio] = answers.map(isAllowed);
      const story = `${name}, seed ${generator.seed}, as ${caller}: ${answers.map((it) => it.outcome).join(" and ")} ${JSON.stringify(target)}`;
      for (const { outcome, body } of answers) assert.doesNotMatch(outcome, /^50[03]|Signature|InvalidAccessKeyId|Token/, `${story} ${body}`);
      results.push({ name, caller, holdfast, minio, story });
    }
  }
  const stories = (isWanted) => results.filter(isWanted).map((it) => it.story);
  const withOnly = (actions) =>
    compare(new Generator(actions.replace(/\W/g, "-")), async (store) => ({ session: await assume(store, "owner", policy(allow(actions, "*"))) }));
  t.beforeEach(() => results.splice(0));

  await t.test("with s3:*, both allow each request that needs no administrator", async () => {
    await withOnly("*");
    assert.deepEqual(stories((it) => !it.minio || !(it.holdfast || FOR_ADMINS.test(it.name))), []);
  });

  await t.test("with few actions", async () => {
    const alone = full && !ALONE ? new Set([...USUAL_ACTIONS, ...ACTIONS]) : [];
    for (const actions of ["GetObject", "PutObject ListBucket Delete* GetObjectVersion*", ...alone]) await withOnly(actions);
    assert.deepEqual(stories((it) => it.holdfast && !it.minio), []);
  });

  await t.test("anonymously, in a public bucket", async () => {
    await compare(new Generator("public"), () => ({ anonymous: {} }), PUBLIC);
    assert.ok(results.some((it) => it.name === "GetObject" && it.holdfast));
    assert.deepEqual(stories((it) => it.holdfast && !it.minio), []);
  });

  await t.test("with generated policies", async () => {
    for (const generator of SEEDS.map((seed) => new Generator(seed))) {
      const policies = { first: generator.policy(), second: generator.policy(), narrowing: generator.policy() };
      if (ALONE) t.diagnostic(Object.entries(policies).join("\n"));
      await compare(generator, (store) => callersWith(store, policies));
    }
    const [both, denied] = [results.filter((it) => it.holdfast && it.minio), results.filter((it) => !it.minio)];
    const narrower = stories((it) => it.minio && !it.holdfast && !FOR_ADMINS.test(it.name));
    t.diagnostic(`${results.length} requests: both allow ${both.length}, MinIO denies ${denied.length}, Holdfast alone denies ${narrower.length} that need no administrator`);
    assert.deepEqual(stories((it) => it.holdfast && !it.minio), []);
    if (ALONE) return;
    for (const some of [both, denied]) {
      assert.ok(some.length > results.length / 6, "the policies decide too little");
      assert.deepEqual(new Set(some.map((it) => it.caller)), new Set(results.map((it) => it.caller)));
    }
    assert.ok(narrower.length < both.length / 5, narrower.join("\n"));
  });
});
