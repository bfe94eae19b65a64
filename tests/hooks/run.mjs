// Tests webhooks with real nodes and receivers on loopback. Needs the built npm package, and installs its own pinned
// packages when they are missing. The S3 side is the suite `notifications` of tests/s3.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { basename } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

import { installNpmPackages } from "../browser/harness/packages.mjs";

/** Only ends a suite that hangs. */
const timeout = 600_000;

const all = readdirSync(new URL("suites", import.meta.url)).map((file) => basename(file, ".mjs"));
const { values, positionals } = parseArgs({ allowPositionals: true, options: { binary: { type: "string" } } });
assert(
  values.binary && positionals.every((name) => all.includes(name)),
  `usage: node tests/hooks/run.mjs --binary FILE [${all.join(" | ")}]...`,
);

installNpmPackages(fileURLToPath(new URL(".", import.meta.url)));

// Scenarios mostly wait for changed settings and for retries, so all run at once. A suite's `start` makes the nodes that
// its scenarios share.
test("webhooks", { concurrency: true }, async (t) => {
  const run = (name) => t.test(name, { timeout }, async (t) => {
    const { start, scenarios } = await import(`./suites/${name}.mjs`);
    const shared = await start?.(t);
    await Promise.all(Object.entries(scenarios).map(([title, scenario]) => t.test(title, (t) => scenario(t, shared))));
  });
  await Promise.all((positionals.length > 0 ? positionals : all).map(run));
});
