// Follows docs/deployment.md and docs/backup.md with real nodes. Needs rclone.

import assert from "node:assert/strict";
import { test } from "node:test";

import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";

/** The admin key of `holdfast init`, and an rclone remote `offsite` that is a local folder. */
const AS_OPERATOR = `export HOLDFAST_TOKEN_FILE=holdfast/admin.key RCLONE_CONFIG="$PWD/rclone.conf"
  export RCLONE_CONFIG_OFFSITE_TYPE=alias RCLONE_CONFIG_OFFSITE_REMOTE="$PWD/offsite"`;

test("the deployment guide's local cluster becomes healthy", async (t) => {
  const { background, shell } = await openProject(t, binary);
  const [nodes, wait] = snippets("docs/deployment.md", "A cluster on one machine", ["sh", "sh"]);
  for (const command of nodes.trim().split("\n")) background(command);
  await shell(wait);
  assert.equal(JSON.parse(await shell("holdfast cluster status --json")).nodes.length, 3);
});

test("one node grows into three, and is then dispensable", async (t) => {
  const { background, shell } = await openProject(t, binary);
  const steps = snippets("docs/deployment.md", "Grow one node into three", ["sh", "sh", "sh", "sh", "sh"]);
  const [restart, wait, others, status, replicate] = steps;
  const standalone = background("holdfast serve");
  await shell("holdfast cluster wait; echo meow | holdfast put demo/cat.txt");
  await stop(standalone);

  const first = background(restart);
  await shell(wait);
  for (const command of others.trim().split("\n")) background(command);
  // Nodes learn of a registration one after another, and a script is quicker than a reader.
  const onFirst = (script) => shell(`export HOLDFAST_ENDPOINTS_ONLY=true\n${script}`);
  await until("the status lists three nodes", async () => (await onFirst(status)).match(/http:/g).length === 3);
  await onFirst(replicate);
  await stop(first);
  assert.equal(await shell("holdfast get demo/cat.txt --endpoint 127.0.0.1:7170"), "meow\n");
});

test("the backup guide restores a prefix, and a cluster from its off-site copy", async (t) => {
  const project = await openProject(t, binary);
  const shell = (script) => project.shell(`${AS_OPERATOR}\n${script}`);
  const steps = (heading, ...languages) => snippets("docs/backup.md", heading, languages);
  await shell("holdfast init holdfast --no-tls");
  const old = project.background("holdfast serve --config holdfast/node.toml");
  await shell(`holdfast cluster wait
    holdfast key create app --bucket photos > app.key
    for user in ann bob; do echo $user | holdfast put photos/users/$user/name; done`);

  const [backup, printed, verify] = steps("Back up a cluster", "sh", "text", "sh");
  const withoutNumbers = (text) => text.replace(/[\d.]+( (Mi)?B)?/g, "N").replace(/^ +/gm, "");
  assert.equal(withoutNumbers(await shell(backup)), withoutNumbers(printed));
  assert.match(await shell(verify), /: intact\n$/);

  await shell("holdfast rm -r photos/users/");
  const [list, preview, restorePrefix] = steps("Restore deleted objects", "sh", "sh", "sh");
  assert.match(await shell(list), /GENERATION.*\n \d{4}-/);
  assert.match(await shell(preview), /^photos\/users\/ann\/name\n.*would restore 1 /);
  await shell(restorePrefix);
  assert.match(await shell("holdfast ls -r photos/"), /^.*users\/ann\/name\n$/);

  const [upload, download] = steps("Copy the backup off site", "sh", "sh");
  await shell(`${upload}\nrm -r nightly\n${download}\nmv recovered nightly`);
  await stop(old);
  const [start, restore, backUpAgain, review] = steps("Restore into a new cluster", "sh", "sh", "sh", "sh");
  project.background(start);
  await shell(restore);
  assert.match(await shell(backUpAgain), /transferred 0 bodies/);
  assert.match(await shell(review), / app /);
  assert.equal(await shell("holdfast get photos/users/bob/name --token-file app.key"), "bob\n");
});

async function stop(node) {
  node.kill("SIGTERM");
  assert.equal(await node.exited, 0, node.stderr);
}
