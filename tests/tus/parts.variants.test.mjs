// The limit of 10,000 parts, with a byte in each.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Deployment } from "./harness/deployment.mjs";
import { answers } from "./harness/sender.mjs";

const PARTS_MAX = 10_000;

test("a 10,001st part is refused", async (t) => {
  const deployment = await Deployment.start(t, { flags: ["--no-fsync"] });
  // An access key has no rate limit.
  const admin = deployment.user("ann").with({ token: deployment.adminKey });
  const location = await admin.create("crumbs", PARTS_MAX + 1);
  for (let offset = 0; offset < PARTS_MAX; offset++) await admin.append(location, offset, "x");
  await answers(admin.patch(location, PARTS_MAX, "x"), 413, /10,000 parts/);
  assert.equal(await admin.offset(location), PARTS_MAX);
  await deployment.assertAbsent(admin, "crumbs");
});
