// Runs the commands and the receiver of docs/webhooks.md as they are printed, except for their ports.

import assert from "node:assert/strict";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import Database from "libsql";
import { Webhook } from "standardwebhooks";

import { Cli } from "../harness/cli.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { ROOT, snippets } from "../docs/markdown.mjs";
import { openProject } from "../docs/project.mjs";
import { Hook } from "./harness/hook.mjs";

const PAGE = "docs/webhooks.md";

const permutations = (items) => (items.length < 2 ? [items] : items.flatMap((item, index) => permutations(items.toSpliced(index, 1)).map((rest) => [item, ...rest])));
const fieldsOf = (event) => [event, event.data, event.data.object].map((level) => Object.keys(level).sort());

test("the guide's table is right after any order of events, and duplicates", async (t) => {
  const { shell, cli, url, files } = await followGuide(t);
  await until("the table has the file", () => isDeepStrictEqual(files(""), [{ key: "cat.txt", size: 5 }]));

  // Real events, from another hook, which the test then sends in every order.
  const recorder = await Hook.create({ scope: Scope.of(t), cli }, "recorded");
  await shell("echo 1 | holdfast put recorded/a; holdfast rm recorded/a; for n in 22 333; do echo $n | holdfast put recorded/a; done");
  const events = await recorder.assertDelivers({ a: "created deleted created replaced" });
  assert.deepEqual(fieldsOf(JSON.parse(snippets(PAGE, "Events", ["json"])[0])), fieldsOf(events[0]));
  const secret = (await shell("holdfast hook secret files")).trim();
  const expired = { ...events[1], type: "object.expired" };
  const histories = { live: [events, [4]], deleted: [events.slice(0, 2), []], expired: [[events[0], expired], []] };
  for (const [name, [history, sizes]] of Object.entries(histories)) {
    for (const [index, order] of permutations(history).entries()) {
      const key = `${name}/${index}/`;
      for (const event of [...order, order[0]]) assert.equal(await post(url, secret, event, key), 204);
      assert.deepEqual(files(key), sizes.map((size) => ({ key, size })));
    }
  }
  assert.equal(await post(url, recorder.secret, events[0], "forged"), 500);
  assert.deepEqual(files("forged"), []);
});

async function followGuide(t) {
  const { folder, localize, background, shell } = await openProject(t, binary);
  const [setUp, source, run, write] = snippets(PAGE, "Keep a table of files", ["sh", "js", "sh", "sh"]);
  const [[serve, ...register], [install, receive]] = [setUp, run].map((script) => script.trim().split(/\n */));
  const url = new URL(localize("http://127.0.0.1:3000"));
  background(serve);
  await shell(register.join("\n"));
  for (const name of install.replace("npm install ", "").split(" ")) {
    symlinkSync(join(ROOT, "tests/hooks/node_modules", name), join(folder, "node_modules", name));
  }
  writeFileSync(join(folder, "receiver.mjs"), source.replace("listen(3000", `listen(${url.port}`));
  const receiver = background(`env ${receive}`);
  await until("the receiver listens", () => {
    assert.equal(receiver.status, undefined, receiver.stderr);
    return fetch(url).catch(() => undefined);
  });
  await shell(write);

  const db = new Database(join(folder, "files.db"));
  t.after(() => db.close());
  const files = (prefix) => db.prepare("SELECT key, size FROM files WHERE NOT deleted AND key LIKE ?").all(`${prefix}%`);
  return { shell, url, files, cli: new Cli(Scope.of(t), binary, localize("http://127.0.0.1:7070")) };
}

/** Sends `event` as if it were about `key`. Resolves to the status. */
async function post(url, secret, event, key) {
  const [body, now] = [JSON.stringify({ ...event, data: { ...event.data, key } }), new Date()];
  const signature = new Webhook(secret).sign(event.id, now, body);
  const headers = { "webhook-id": event.id, "webhook-timestamp": `${Math.floor(now / 1000)}`, "webhook-signature": signature };
  return (await fetch(url, { method: "POST", headers, body })).status;
}
