// Writes the archive that folders.test.mjs opens, with a released binary. Its secrets are made for it.
//
//   HOLDFAST_NODE_BIN=target/released/82564f5b/node node tests/released/write.mjs tests/released/0.3.0.tar.xz

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

import { KEY, QUICK, secret, writeKeys } from "../encryption/folders.mjs";
import { Cli } from "../harness/cli.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { checkSample, hasJoinedUpload, TWO_PARTS, writeSample } from "./sample.mjs";

const FOLDERS = {
  plain: { flags: QUICK, partSizes: TWO_PARTS },
  // Ciphertext does not compress, so this is the smallest upload that is joined.
  encrypted: { flags: [...QUICK, KEY], partSizes: [MIB + 1] },
};

const archive = process.argv[2] ?? assert.fail("usage: node write.mjs ARCHIVE");
const scope = new Scope();
const secrets = await createSecrets(scope);
writeKeys(scope, secret());

for (const [name, { flags, partSizes }] of Object.entries(FOLDERS)) {
  const node = await Server.start(scope, name, { secrets, flags });
  const issuer = new Issuer();
  await issuer.register(node.cli);
  const cliWith = (tokenFile) => new Cli(scope, binary, node.url, [`--token-file=${tokenFile}`]);
  // The restart moves the earlier writes into the index, and the kill leaves the later ones only in the log.
  const midway = () => node.stop().then(() => node.start());
  const sample = await writeSample({ scope, node, cli: node.cli, cliWith, issuer, partSizes, midway });
  await checkSample(sample, node);
  await node.stop("SIGKILL");
  assert(hasJoinedUpload(node));
  // The ballast only reserves disk space, and a node allocates it again.
  rmSync(join(node.folder, "ballast"), { recursive: true });
  writeFileSync(join(scope.folder, `${name}.json`), JSON.stringify({ secrets, flags, sample }, null, 2));
}

const members = ["keys/secrets.toml", "keys/admin.key", "disk.key", ...Object.keys(FOLDERS).flatMap((name) => [name, `${name}.json`])];
execFileSync("tar", ["-cJf", resolve(archive), "-C", scope.folder, ...members]);
await scope.close();
