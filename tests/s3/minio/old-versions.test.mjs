// Where policies follow MinIO, the plain actions reach old versions. ../sts.test.mjs has the sessions that need AWS's actions.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Scope } from "../../harness/scope.mjs";
import { mcAdmin } from "../../mirror/accounts.mjs";
import { createSite, setBucket } from "../../mirror/sites.mjs";
import { answers } from "../harness/objects.mjs";
import { assume } from "../harness/sts.mjs";
import { Wire } from "../harness/wire.mjs";
import { allow, policy, Store, secretOf } from "./stores.mjs";

const PLAIN = policy(allow("GetObject PutObject DeleteObject", "docs/*"));

test("a stored policy reads and purges old versions, also in a session without a policy", async (t) => {
  const site = await createSite(Scope.of(t), "node");
  await site.start();
  await setBucket(site, "docs", "versioning = true");
  writeFileSync(join(site.scope.folder, "plain.json"), PLAIN);
  await mcAdmin(site, "policy create s plain plain.json", `user add s app ${secretOf("app")}`, "policy attach s plain --user app");
  const user = { accessKeyId: "app", secretAccessKey: secretOf("app") };
  for (const credentials of [user, await assume(site.url, user)]) await assertReachesOldVersion(new Wire(site.url, credentials));
});

test("a session's policy reads and purges old versions under `holdfast server`", async (t) => {
  const store = await Store.start(t);
  await store.run("mc mb --with-versioning s/docs");
  await assertReachesOldVersion(new Wire(store.url, await assume(store.url, store.wire().credentials, { Policy: PLAIN })));
});

async function assertReachesOldVersion(wire) {
  const { headers } = await answers(wire.send("PUT", "/docs/cat", { body: "old" }), "200");
  await answers(wire.send("PUT", "/docs/cat", { body: "new" }), "200");
  const old = `/docs/cat?versionId=${headers["x-amz-version-id"]}`;
  await answers(wire.send("GET", old), "200");
  await answers(wire.send("DELETE", old), "204");
  await answers(wire.send("GET", old), "404 NoSuchVersion");
}
