// Follows docs/rotation.md on standalone nodes, none of which restarts.

import assert from "node:assert/strict";
import { test } from "node:test";

import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";

const steps = (heading, ...languages) => snippets("docs/rotation.md", heading, languages);

test("a standalone node gets new secrets, a new disk key and a new CA", async (t) => {
  const project = await openProject(t, binary);
  await project.shell("holdfast init holdfast --encrypt; cp -r holdfast old");
  const operator = await serve(project, "holdfast");
  const [rotations] = steps("A standalone node", "sh");
  await operator(rotations.replaceAll("\n", " --yes\n"));

  assert.equal(await operator("holdfast get pets/cat"), "meow\n");
  await operator("! holdfast cluster status --token-file old/admin.key");
  await operator("! holdfast cluster status --ca old/ca.pem --timeout 1s");
  await operator("! grep -qf old/disk.key holdfast/disk.key");
});

test("two sites end with the same new data key", async (t) => {
  const project = await openProject(t, binary);
  await project.shell("holdfast init a; holdfast init b --secrets-from a");
  await serve(project, "a");
  await serve(project, "b", 7170);
  const site = (name, port) => `url = "https://127.0.0.1:${port}"\ntoken_file = "${name}/admin.key"\nca = "${name}/ca.pem"`;
  // This makes the second site a standby, which refuses some calls.
  await project.shell(`echo '[from]\n${site("a", 7070)}\n[to]\n${site("b", 7170)}' > dr.toml; holdfast mirror --config dr.toml --overwrite`);
  const dataKey = (name) => project.shell(`grep ^data-key ${name}/secrets.toml`);
  const old = await dataKey("a");
  const script = steps("Two sites", "sh", "sh").join("");
  await project.shell(script.replace("a.example:7070", "127.0.0.1:7070").replace("b.example:7070", "127.0.0.1:7170"));

  assert.notEqual(await dataKey("a"), old);
  assert.equal(await dataKey("b"), await dataKey("a"));
});

test("a running node follows the edits by hand", async (t) => {
  const project = await openProject(t, binary);
  await project.shell("holdfast init holdfast --encrypt");
  const operator = await serve(project, "holdfast");
  const findings = () => operator("holdfast doctor || true");
  const [add, remove] = steps("Rotate the disk key by hand", "sh", "sh");
  await operator(`cd holdfast\n${add}`);
  await until("the node has both disk keys", async () => /still lists an old disk key/.test(await findings()));
  await operator(`cd holdfast\n${remove}`);

  const [check, ...files] = steps("Rotate the secrets by hand", "sh", "toml", "toml", "toml");
  const [OLD_DATA, OLD_PEER, OLD_ADMIN] = (await operator("cat holdfast/secrets.toml")).match(/\w{32,}/g);
  const [NEW_DATA, NEW_PEER, NEW_ADMIN] = (await operator("for _ in 1 2 3; do openssl rand -hex 32; done")).split("\n");
  const secrets = { OLD_DATA, OLD_PEER, OLD_ADMIN, NEW_DATA, NEW_PEER, NEW_ADMIN };
  const keysInUse = async () => (await operator(check)).split("\n")[0];
  for (const file of files) {
    const before = await keysInUse();
    await operator(`echo '${file.replace(/(OLD|NEW)_\w+/g, (name) => secrets[name])}' > holdfast/secrets.toml`);
    await until("the node shows the change", async () => (await keysInUse()) !== before);
    await operator(`echo ${NEW_ADMIN} > holdfast/admin.key`);
  }
  assert.doesNotMatch(await findings(), /\[(rotation|next-start)\]/);
  assert.equal(await operator("holdfast get pets/cat"), "meow\n");
});

/** Starts the node of a folder, and stores one object. Returns its operator's shell. */
async function serve({ background, shell }, folder, port = 7070) {
  const addresses = `--client-listen 127.0.0.1:${port} --peer-listen 127.0.0.1:${port + 1}`;
  background(`holdfast serve --config ${folder}/node.toml --capacity 1G ${addresses}`);
  const variables = `HOLDFAST_ENDPOINT=https://127.0.0.1:${port} HOLDFAST_CA=${folder}/ca.pem HOLDFAST_TOKEN_FILE=${folder}/admin.key`;
  const operator = (script) => shell(`export ${variables}\n${script}`);
  await operator("holdfast cluster wait; holdfast bucket create pets; echo meow | holdfast put pets/cat");
  return operator;
}
