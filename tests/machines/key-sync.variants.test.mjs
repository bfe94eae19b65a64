// A folder must not depend on a key that a power cut could still take out of the key file.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { enterLab, Operator } from "./lab.mjs";

enterLab();

test("an edited key file is synced before a folder is rewrapped with it", async (t) => {
  const operator = new Operator(t);
  operator.prelude = "export HOLDFAST_TOKEN_FILE=holdfast/admin.key";
  await operator.run("holdfast init --no-tls --encrypt");
  operator.spawn("exec strace -D -f --seccomp-bpf -y -o calls -e trace=fsync,/^rename holdfast serve --config holdfast/node.toml");
  await operator.run("holdfast cluster wait --timeout 2m");
  const calls = () => readFileSync(operator.path("calls"), "utf8").split("\n");
  const before = calls().length - 1;

  await operator.run("openssl rand -hex 32 | cat - holdfast/disk.key > keys; mv keys holdfast/disk.key");
  const isRewrap = (call) => /rename.*folder-key-\d/.test(call);
  await until("the folder is rewrapped", () => calls().slice(before).some(isRewrap));
  const later = calls().slice(before);
  const beforeRewrap = later.slice(0, later.findIndex(isRewrap)).join("\n");
  assert.match(beforeRewrap, /fsync\(\d+<.*\/holdfast\/disk\.key>/);
  assert.match(beforeRewrap, /fsync\(\d+<.*\/holdfast>/);
});
