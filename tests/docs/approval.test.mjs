// Follows docs/approval.md on a secured node. Only approved bytes may ever appear in the bucket `files`.

import assert from "node:assert/strict";
import { File } from "node:buffer";
import { join } from "node:path";
import { test } from "node:test";

import { Webhook } from "standardwebhooks";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Cli } from "../harness/cli.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";
import { installReceiver, startReceiver } from "./receiver.mjs";

const GUIDE = "docs/approval.md";
const QUOTA = 100_000;
/** Preloaded into the receiver: kills it once the Store's method `$DIE_AFTER` has succeeded. */
const CRASH = `import { Store } from "holdfast";
  const method = Store.prototype[process.env.DIE_AFTER];
  Store.prototype[process.env.DIE_AFTER] = function (...args) {
    return method.apply(this, args).then(() => process.kill(process.pid, "SIGKILL"));
  };`;

const pdf = (text) => new File([text], "report.pdf", { type: "application/pdf" });
const keysOf = async (store, prefix) => (await store.listPage(prefix)).objects.map(({ key }) => key);

test("the approval guide", async (t) => {
  const { admin, user, start, deliver, cli, submit, uploadUrl } = await followGuide(t);
  const ann = user("ann");
  const drained = () => until("the inbox is empty", async () => (await keysOf(admin.inbox, "")).length === 0);

  await t.test("a user can neither read an unchecked file nor skip the check", async () => {
    await ann.inbox.put("ann/good.pdf", pdf("%PDF-good"));
    await assert.rejects(ann.inbox.get("ann/good.pdf"), { code: "forbidden" });
    await assert.rejects(ann.inbox.put("ann/good.pdf", pdf("swapped")), { code: "condition-failed" });
    await assert.rejects(ann.files.put("ann/direct.pdf", pdf("unchecked")), { code: "forbidden" });
  });

  await t.test("receivers that are killed after each step lose nothing", async () => {
    for (const step of ["get", "rename", "put", "delete"]) {
      if (step === "put") await ann.inbox.put("ann/bad.pdf", pdf("bad"));
      const receiver = await start(`DIE_AFTER=${step} NODE_OPTIONS=--import=./crash.mjs`);
      await cli.run("hook", "replay", "review", "--pending");
      await until(`the receiver dies after ${step}`, () => receiver.status === "SIGKILL");
      assert.deepEqual(await keysOf(ann.files, "ann/"), step === "get" ? [] : ["ann/good.pdf"]);
    }
    await start();
    await drained();
    assert.deepEqual(await keysOf(ann.refusals, "ann/"), ["ann/bad.pdf"]);
  });

  await t.test("the page gets the file or the reason", async () => {
    assert.equal((await submit(ann, "ann/", pdf("%PDF-1.7"))).owner, "user:default:ann");
    await assert.rejects(submit(ann, "ann/", pdf("<html>")), { message: "This is not a PDF." });
  });

  await t.test("uploads at once stay within the quota", async () => {
    const bob = user("bob");
    const results = await Promise.allSettled([1, 2, 3, 4].map(() => submit(bob, "bob/", pdf("%PDF-".padEnd(0.4 * QUOTA)))));
    assert.deepEqual(results.flatMap(({ reason }) => reason?.message ?? []), Array(2).fill("Your storage is full."));
  });

  // From here on the test delivers the events, to choose their order.
  await cli.run("hook", "disable", "review");

  await t.test("duplicate events publish neither a later file of that name nor a deleted one", async () => {
    const key = "ann/twice.pdf";
    const first = await ann.inbox.put(key, pdf("%PDF-first"));
    assert.equal(await deliver(first, btoa("another secret")), 500);
    assert.equal(await ann.files.head(key), null);
    assert.deepEqual(await Promise.all([deliver(first), deliver(first)]), [204, 204]);
    assert.equal(await deliver(await ann.inbox.put(key, pdf("%PDF-second"))), 204);
    assert.equal((await ann.refusals.head(key)).metadata.reason, "This name is taken.");
    assert.equal((await ann.files.head(key)).hash, first.hash);

    await ann.files.delete(key);
    const unchecked = await ann.inbox.put(key, pdf("bad"));
    assert.equal(await deliver(first), 204);
    assert.deepEqual(await keysOf(ann.inbox, "ann/"), [key]);
    assert.equal(await deliver(unchecked), 204);
    assert.equal(await ann.files.head(key), null);
  });

  await t.test("a rename that stopped after its copy is finished", async () => {
    const object = await ann.inbox.put("ann/half.pdf", pdf("%PDF-half"));
    await admin.inbox.copy(object.key, object.key, { toBucket: "files" });
    assert.equal(await deliver(object), 204);
    await drained();
    assert.equal(await ann.refusals.head(object.key), null);
  });

  await t.test("every published file passes the check", async () => {
    const starts = (await keysOf(admin.files, "")).map(async (key) => (await (await admin.files.get(key)).text()).slice(0, 5));
    assert.deepEqual(await Promise.all(starts), Array(5).fill("%PDF-"));
  });

  await t.test("an approved URL stores one file within its limit", async () => {
    const url = await uploadUrl(admin.files, { hasPaid: true, folder: "ann/" });
    const put = async (bytes) => (await fetch(url, { method: "PUT", body: new Uint8Array(bytes) })).status;
    assert.deepEqual([await put(1_000_001), await put(10), await put(10)], [413, 200, 412]);
  });
});

async function followGuide(t) {
  const project = await openProject(t, binary);
  const { folder, localize, shell } = project;
  const [inbox, results, setUp] = snippets(GUIDE, "Create the buckets", ["toml", "toml", "sh"]);
  const [check, receiver, run] = snippets(GUIDE, "Write the receiver", ["js", "js", "sh"]);
  installReceiver(project, {
    "inbox.toml": inbox,
    "results.toml": results,
    "check.mjs": check,
    "receiver.mjs": receiver.replace("2 ** 30", QUOTA),
    "crash.mjs": CRASH,
    "app.mjs": ["Show the result", "Approve before the upload"].map((heading) => snippets(GUIDE, heading, ["js"])).join(""),
  });
  await shell("holdfast init holdfast --no-tls");
  project.background("holdfast serve --config holdfast/node.toml");
  await shell(`export HOLDFAST_TOKEN_FILE=holdfast/admin.key\nholdfast cluster wait\n${setUp}`);
  const [endpoints, issuer] = [localize("http://127.0.0.1:7070"), new Issuer()];
  const cli = new Cli(Scope.of(t), binary, endpoints, ["--token-file", join(folder, "holdfast/admin.key")]);
  await issuer.register(cli);
  const [accessKey, hookSecret] = (await shell("cat reviewer.key hook.secret")).split("\n");
  const stores = (token) => Object.fromEntries(["inbox", "files", "refusals"].map((bucket) => [bucket, new Store({ endpoints, bucket, token })]));
  return {
    ...(await import(join(folder, "app.mjs"))),
    cli,
    admin: stores(accessKey),
    user: (name) => stores(issuer.token(name)),
    start: (variables = "") => startReceiver(project, `${variables} ${run.trim().split("\n")[1]}`),
    /** Sends the event of `object`, and resolves to the status. */
    async deliver(object, secret = hookSecret) {
      const [body, now] = [JSON.stringify({ type: "object.created", data: { key: object.key, object } }), new Date()];
      const signature = new Webhook(secret).sign("evt_1", now, body);
      const headers = { "webhook-id": "evt_1", "webhook-timestamp": `${Math.floor(now / 1000)}`, "webhook-signature": signature };
      return (await fetch(localize("http://127.0.0.1:3000/"), { method: "POST", headers, body })).status;
    },
  };
}
