// Follows docs/encryption.md, and rotates by hand with a restart after each edit, as 0.3.0 required.

import assert from "node:assert/strict";
import { test } from "node:test";

import { snippets } from "../docs/markdown.mjs";
import { openProject } from "../docs/project.mjs";
import { binary } from "../harness/settings.mjs";
import { secret } from "./folders.mjs";

const steps = (heading, count) => snippets("docs/encryption.md", heading, Array(count).fill("sh"));

test("the guide encrypts new and old nodes, and rotates the operator key", async (t) => {
  const { background, shell } = await openProject(t, binary);
  const password = secret();
  async function serving(command, script) {
    const node = background(`env HOLDFAST_ROOT_USER=admin HOLDFAST_ROOT_PASSWORD=${password} HOLDFAST_CAPACITY=1G ${command.trim()}`);
    const output = await shell(`export HOLDFAST_TOKEN=${password}; holdfast cluster wait >&2; ${script}`);
    node.kill("SIGTERM");
    assert.equal(await node.exited, 0, node.stderr);
    return output;
  }
  const [put, get] = ["holdfast bucket create pets; echo meow | holdfast put pets/cat", "holdfast get pets/cat"];
  const [first, withCommand, read] = steps("Encrypt a new node", 3);
  const [generate, serve] = first.split("\n");
  await shell(`${generate}; echo 'echo >> calls; cat disk.key' > bin/vault; chmod +x bin/vault`);
  assert.match(await serving(serve, `${put}; holdfast backup nightly 2>&1`), /this backup is not/);
  assert.equal(await serving(withCommand, `${get}; wc -l < calls`), "meow\n1\n");

  await shell("rm -r holdfast-data");
  await serving("holdfast serve", put);
  const [convert, converted] = steps("Encrypt an existing cluster", 2);
  await shell(convert);
  const clusterSecret = await shell("cat holdfast-data/cluster-secret");
  assert.equal(await shell(read.replace("holdfast-data", "encrypted-data")), clusterSecret);
  await shell(`! grep -r ${clusterSecret.trim()} encrypted-data`);
  for (const edit of snippets("docs/rotation.md", "Rotate the disk key by hand", ["sh", "sh"])) {
    await shell(edit);
    await shell(`sha1sum encrypted-data/folder-key-* > sums; ${read.replace("holdfast-data", "encrypted-data")} sha1sum --check sums`);
    assert.equal(await serving(converted, get), "meow\n");
  }

  const [old, next] = [clusterSecret.trim(), secret()];
  for (const keys of [[old, next], [next, old], [next]].map((list) => JSON.stringify(list))) {
    await shell(`echo 'data-key = ${keys}\npeer-secrets = ${keys}\nadmin-keys = []' > secrets.toml`);
    assert.equal(await serving(`${converted.trim()} --secrets-file secrets.toml`, `holdfast cluster data-key >&2; ${get}`), "meow\n");
  }

  await shell("holdfast init own --no-tls --encrypt");
  assert.match(await serving("holdfast serve --config own/node.toml", "holdfast cluster status"), /encrypted at rest: 1 of 1/);
});
