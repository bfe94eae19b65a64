// `--help` lists exactly the program's commands, and its examples work as they are printed.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";

import { openProject } from "../docs/project.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";

const run = (...args) => execFileSync(binary, args, { encoding: "utf8" });

/** The examples need these files. */
const FILES = `echo meow > cat.png; mkdir trip dist; echo sand > 'trip/2026 beach.jpg'; echo hello > dist/index.html
  printf 'trash = "7d"\\n[grants]\\nemail = { claim = "email", verified = "email_verified" }\\n' > rules.toml`;
/** Puts back what the examples of `rm` and `mv` take away. */
const REFILL = "holdfast put photos/cat.png cat.png; holdfast put photos/trip/ -r trip";
/** The commands with examples, in an order in which they work. `prints` is the output of the examples and of `check`. */
const CLIENT_EXAMPLES = {
  "issuer set": { check: "holdfast issuer list", prints: /phone.*staff/s },
  "bucket set": { check: "holdfast bucket show photos", prints: /trash = "7d"/ },
  put: { check: "holdfast ls -r photos/", prints: /cat\.png.*trip\/2026 beach/s },
  get: { before: "rm -r cat.png trip", check: "cat cat.png trip/*", prints: /meow\nsand/ },
  ls: { prints: /cat\.png.*2026 beach/s },
  find: { prints: /trip\/2026 beach/ },
  sign: { prints: /cat\.png\?.*token=/ },
  "share create": { prints: /cat\.png\?.*token=/ },
  "grant create": { check: "holdfast grant list photos/trip/", prints: /bob@example\.com/ },
  "key create": { check: "holdfast key list", prints: /uploader/ },
  "site deploy": { prints: /www\.example\.com/ },
  cp: { check: "holdfast get photos/pets/cat.png; holdfast rm photos/pets/cat.png", prints: /meow/ },
  mv: { check: "holdfast ls -r photos/", prints: /italy\/2026 beach.*pets\/cat\.png/s },
  rm: { before: REFILL, check: "holdfast trash list photos/", prints: /cat\.png.*trip\/2026 beach/s },
  backup: { before: "mkdir backups", check: "ls backups", prints: /holdfast/ },
  restore: { before: "holdfast rm photos/pets/cat.png", prints: /pets\/cat\.png/ },
};

/** The examples of a command, as shell lines. */
function examplesOf(command) {
  const [, lines = ""] = run(...command.split(" "), "--help").match(/^Examples:\n((?: {2}.*\n)+)/m) ?? [];
  return [...lines.matchAll(/^ {2}\S+ (.*)$/gm)].map(([, words]) => `holdfast ${words}`);
}

/** Every command and subcommand that the shell completions know. */
function completedCommands() {
  const lines = [...run("completions", "elvish").matchAll(/^ *&'[^;']+;(.*)'= \{$/gm)];
  return lines.map(([, path]) => path.replaceAll(";", " ")).filter((path) => !/\bhelp /.test(path) && !path.endsWith(" help"));
}

/** Serves an issuer's discovery document and keys on loopback, in place of the examples' provider. Resolves to its URL. */
async function startProvider(scope) {
  const keys = [generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey.export({ format: "jwk" })];
  const server = createServer((request, response) => {
    const issuer = `http://${request.headers.host}`;
    response.end(JSON.stringify(request.url === "/keys" ? { keys } : { issuer, jwks_uri: `${issuer}/keys` }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

test("the groups list each command once, with its purpose", () => {
  const [, list] = run("--help").match(/^Commands:\n((?: .*\n)+)/m);
  const rows = [...list.matchAll(/^ {2}(\S+) +(.*)$/gm)];
  const commands = completedCommands().filter((path) => !path.includes(" "));
  assert.deepEqual(rows.map(([, name]) => name).sort(), commands.sort());
  assert.equal(new Set(rows.map(([, , purpose]) => purpose)).size, rows.length);
  assert.match(list, /^ Files\n {2}put .*\n Apps\n.*\n Servers\n/s);
});

test("this file runs the examples of every command that has any", () => {
  const withExamples = completedCommands().filter((command) => command !== "help" && examplesOf(command).length > 0);
  assert.deepEqual(withExamples.sort(), [...Object.keys(CLIENT_EXAMPLES), "init", "serve"].sort());
});

test("the examples of the client's commands work", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const { folder, shell } = await openProject(t, binary);
  const provider = await startProvider(scope);
  // A script of `shell` may name only the manual's ports.
  writeFileSync(join(folder, "variables"), `export HOLDFAST_ENDPOINT=${node.url} HOLDFAST_TOKEN=${node.secrets.adminKey} PROVIDER=${provider}`);
  await shell(FILES);
  const localized = (line) => line.replace(/https:\/\/\S+/g, "$PROVIDER").replace(" /backups/", ` ${folder}/backups/`);
  for (const [command, { before = "", check = "", prints }] of Object.entries(CLIENT_EXAMPLES)) {
    const printed = await shell([". ./variables", before, ...examplesOf(command).map(localized), check].join("\n"));
    assert.match(printed, prints, command);
  }
});

test("the examples of init and serve work", async (t) => {
  for (const example of examplesOf("init")) {
    const { shell } = await openProject(t, binary);
    assert.match(await shell(`${example} >&2; find holdfast -name node.toml -exec cat {} +`), /example\.com/, example);
  }
  for (const example of examplesOf("serve")) {
    const { shell, background } = await openProject(t, binary);
    await shell("holdfast init");
    const node = background(example);
    await until(`${example} serves`, () => {
      assert.equal(node.status, undefined, node.stderr);
      return node.stderr.includes("serving");
    });
  }
});
