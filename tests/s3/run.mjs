// Tests the S3 API with real clients against three secured nodes. Needs Python 3.10 with pip, rclone, nginx, Caddy,
// HAProxy, Chromium and the built npm package. Installs the pinned SDKs when they are missing.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { basename, resolve } from "node:path";
import { test } from "node:test";
import { parseArgs } from "node:util";

import { installClients, isolateClients } from "./harness/clients.mjs";

/** Only ends a suite that hangs. */
const timeout = 600_000;
/** These mostly wait for changed settings or for expiry, and restart no shared node. */
const SIDE_BY_SIDE = ["acls", "apps", "environment", "history-access", "lifecycle", "locks", "notifications", "policies", "versions"];

const all = readdirSync(new URL("suites", import.meta.url)).map((file) => basename(file, ".mjs"));
const { values, positionals } = parseArgs({ allowPositionals: true, options: { binary: { type: "string" } } });
assert(
  values.binary && positionals.every((name) => all.includes(name)),
  `usage: node tests/s3/run.mjs --binary FILE [${all.join(" | ")}]...`,
);
const selected = positionals.length > 0 ? positionals : all;

installClients();
isolateClients();
const { Cluster } = await import("./harness/cluster.mjs");

test("S3", { concurrency: true }, async (t) => {
  const cluster = await Cluster.start(t, resolve(values.binary));
  const run = (name) => t.test(name, { timeout, concurrency: 1 }, async (t) => {
    const { suite } = await import(`./suites/${name}.mjs`);
    await suite(t, cluster);
  });
  // This suite mostly waits, on clusters of its own.
  const space = selected.includes("space") && run("space");
  await Promise.all(selected.filter((name) => SIDE_BY_SIDE.includes(name)).map(run));
  for (const name of selected.filter((name) => name !== "space" && !SIDE_BY_SIDE.includes(name))) await run(name);
  await space;
});
