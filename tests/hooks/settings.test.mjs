// Which hooks a node accepts, which receivers it trusts, and what a backup keeps. Every URL names a receiver of the test.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { ALLOW_LOOPBACK, Hook } from "./harness/hook.mjs";
import { Receiver } from "./harness/receiver.mjs";

const trySet = ({ cli }, url) => cli.attempt("hook", "set", "h", "--bucket=b", `--url=${url}`);

async function assertHostRefused(server, url) {
  const { status, stderr } = await trySet(server, url);
  assert.notEqual(status, 0, url);
  assert.match(stderr, /hook-hosts/);
}

describe("settings", { concurrency: true }, () => {
  test("an open node sends only to its hook-hosts, and keeps the events for others", async (t) => {
    const scope = Scope.of(t);
    const [allowed, other] = [await Receiver.start(scope), await Receiver.start(scope)];
    const server = await Server.create(scope, "node");
    await server.start(binary, `--hook-hosts=${allowed.address}`);
    for (const url of [other.url, `${other.url}?${allowed.address}`, allowed.url.replace("127.0.0.1", "localhost")]) await assertHostRefused(server, url);
    const hook = new Hook(server.cli, "h", "b", allowed);
    await hook.set();

    await server.stop();
    await server.start();
    await assertHostRefused(server, other.url);
    await server.put("b/a", "x");
    assert.match((await hook.untilAttempted()).last_answer.text, /hook-hosts/);
    assert.notEqual((await server.cli.attempt("hook", "test", "h")).status, 0);
    assert.deepEqual([allowed.requests, other.requests], [[], []]);

    await server.stop();
    await server.start(binary, ALLOW_LOOPBACK);
    await hook.assertDelivers({ a: "created" });
  });

  test("a secured node checks certificates, and obeys hook-hosts once that is set", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    const [cert, key] = ["cert", "key"].map((name) => readFileSync(join(scope.folder, `keys/${name}.pem`)));
    const hook = new Hook(server.cli, "h", "b", await Receiver.start(scope, { cert, key }));
    await hook.set();
    await server.put("b/a", "x");
    assert.match((await hook.untilAttempted()).last_answer.text, /certificate/i);
    await server.stop();
    await server.start(binary, "--outbound-ca=keys/ca.pem", `--hook-hosts=${hook.receiver.address}`);
    await hook.assertDelivers({ a: "created" });
    await assertHostRefused(server, (await Receiver.start(scope)).url);
  });

  test("bad input is refused, and stores nothing", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node", { flags: [ALLOW_LOOPBACK] });
    const { url, address } = await Receiver.start(scope);
    const refuses = async (pattern, ...args) => assertFails(await server.cli.attempt("hook", ...args), pattern, 2);
    for (const bad of ["", address, `ftp://${address}/`, `http://ann:secret@${address}/`, `${url}\r\nx: y`, `${url}/${"a".repeat(2048)}`]) {
      assertFails(await trySet(server, bad), /url/i, 2);
    }
    for (const name of ["", "a/b", "a b", "a".repeat(64)]) await refuses(/name/i, "set", name, "--bucket=b", `--url=${url}`);
    for (const bucket of ["", "No Bucket"]) await refuses(/bucket/i, "set", "h", `--bucket=${bucket}`, `--url=${url}`);
    assert.notEqual((await server.cli.attempt("hook", "set", "h", "--bucket=holdfast.system.5f1c9a7e", `--url=${url}`)).status, 0);
    const prefixes = Array.from({ length: 33 }, (_, number) => `--prefix=${number}/`);
    for (const [pattern, ...flags] of [[/created/, "--kinds=read"], [/s3/, "--format=xml"], [/30/, "--retry-for=31d"], [/32/, ...prefixes]]) {
      await refuses(pattern, "set", "h", "--bucket=b", `--url=${url}`, ...flags);
    }
    await refuses(/--failed/, "discard", "h");
    for (const [command, ...flags] of [["delete"], ["enable"], ["test"], ["secret"], ["deliveries"], ["replay", "--failed"]]) {
      assertFails(await server.cli.attempt("hook", command, "absent", ...flags), /hook/, 3);
    }
    assert.deepEqual(await server.json("hook", "list"), []);
  });

  test("a restore brings hooks back disabled, with their secrets", async (t) => {
    const scope = Scope.of(t);
    const secrets = await createSecrets(scope);
    const [source, target] = await Promise.all(["source", "target"].map((name) => Server.start(scope, name, { secrets })));
    await source.put("saved/in/a", "x");
    const hook = await Hook.create({ scope, cli: source.cli }, "saved", { flags: ["--prefix=in/", "--retry-for=1h"] });
    const { secret } = await hook.json("secret", "--rotate");
    await source.json("backup", "backup");
    await target.json("restore", "backup");

    const restored = new Hook(target.cli, "saved", "saved", hook.receiver);
    assert.deepEqual(await restored.status(), { ...(await hook.status()), disabled: true });
    assert.deepEqual(await restored.json("secret"), { secret });
    await restored.run("enable");
    await target.object("DELETE", "saved/in/a");
    // To a hook that is in force, a restore is a write like any other.
    await target.json("restore", "backup");
    await restored.assertDelivers({ "in/a": "deleted created" });
    assert.equal((await restored.status()).disabled, false);
  });
});
