// The command line understands what people type, and says what it has changed.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import { Cli } from "../harness/cli.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Issuer } from "../harness/issuer.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server, USER_RULES } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until, untilServing } from "../harness/wait.mjs";

/** They print nothing but instructions, a log or a script. */
const WITHOUT_DATA = ["init", "serve", "disk add", "disk remove", "folder encrypt", "folder read", "cluster wait", "cluster invite", "cluster ok-to-stop", "cluster maintenance", "cluster retire", "cluster rotate", "bucket delete", "key revoke", "issuer set", "issuer delete", "share revoke", "grant revoke", "hook delete", "hook enable", "hook disable", "completions"];

describe("commands", { concurrency: true }, () => {
  test("cluster status and the metrics say what each worker last did", async (t) => {
    const { cli, url } = await Server.start(Scope.of(t), "node");
    const workers = async () => JSON.parse(await cli.run("cluster", "status", "--workers", "--json")).workers;
    await until("anti-entropy has run", async () => (await workers()).some((it) => it.name === "anti-entropy" && it.steps > 0));
    const ended = (await workers()).filter((it) => it.ended).map((it) => it.name);
    assert.deepEqual(ended, ["record-repair"]);
    assert.match(await cli.run("cluster", "status", "--workers"), /anti-entropy +running +\d+ +compared replicas +\d/);
    const metrics = await (await fetch(`${url}/metrics`)).text();
    assert.match(metrics, /worker_steps_total\{worker="anti-entropy"\} [1-9]/);
    assert.match(metrics, /worker_running\{worker="record-repair"\} 0/);
  });

  test("a mistyped variable is reported as ignored, and those that a command's help names are not", async (t) => {
    const scope = Scope.of(t);
    const { cli, url } = await Server.start(scope, "node");
    const names = (await cli.run("mirror", "--help")).match(/HOLDFAST_\w+_TOKEN\b/g);
    assert(names.includes("HOLDFAST_TO_TOKEN") && names.includes("HOLDFAST_FROM_TOKEN"));
    const variables = Object.fromEntries([...names, "HOLDFAST_FORM_TOKEN"].map((name) => [name, "unused"]));
    const status = scope.spawn("status", binary, ["cluster", "status", `--endpoint=${url}`], variables);
    await status.exited;
    const expected = 'the variable "HOLDFAST_FORM_TOKEN" is ignored: did you mean HOLDFAST_FROM_TOKEN?';
    assert.deepEqual(status.stderr.match(/the variable .*/g), [expected]);
  });

  test("bucket set prints what changed, and warns of likely mistakes", async (t) => {
    const scope = Scope.of(t);
    const { cli } = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    await new Issuer().register(cli);
    const set = async (rules, ...flags) => cli.attempt("bucket", "set", "b", await cli.file(rules), ...flags);

    const added = await set(USER_RULES);
    assert.match(added.stdout, /added rule: .*users\/\{sub\}\//);
    assert.doesNotMatch(added.stderr, /warning/);
    assert.doesNotMatch((await set(USER_RULES)).stdout, /rule/);
    const emptied = await set("");
    assert.match(emptied.stdout, /removed rule: .*users\/\{sub\}\//);
    assert.match(emptied.stderr, /warning: all rules were removed/);
    assert.match((await set(`${USER_RULES}issuer = "Default"`)).stderr, /warning: .*did you mean "default"/);
    const { warnings } = JSON.parse((await set(USER_RULES.replace('/"', '/ "'), "--json")).stdout);
    assert.match(warnings.join(), /has a space/);

    const pair = async (shared, own) => {
      const rules = `[[allow]]\nprefix = "s/"\n${shared}\n[[allow]]\nprefix = "s/"\nowner = true\n${own}\n`;
      return JSON.parse((await set(rules, "--json")).stdout).warnings.join();
    };
    const [create, change] = ['verbs = ["read", "create"]\n', 'verbs = ["read", "replace", "delete"]\n'];
    assert.equal(await pair(create, change), "");
    assert.equal(await pair(`${create}max_size = 9`, `${change}max_size = 9`), "");
    assert.equal(await pair(`${change}claims = { role = "editor" }`, change), "");
    assert.match(await pair(`${create}max_size = 9\nquota = "1Mi"`, change), /^rule 1: rule 2 .* without its max_size, quota:/);
    assert.match(await pair('verbs = ["replace"]', 'verbs = ["delete"]'), /^rule 2: rule 1 .* become its owner$/);
    assert.match(await pair('verbs = ["delete"]', change), /^rule 2: rule 1 .* delete any object/);
  });

  test("bucket set --dry-run prints what the real command then does, and changes nothing", async (t) => {
    const scope = Scope.of(t);
    const { cli } = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    await new Issuer().register(cli);
    for (const rules of [USER_RULES, `${USER_RULES}issuer = "Default"`, 'trash = "7d"']) {
      const command = ["bucket", "set", "b", await cli.file(rules)];
      const before = await cli.json("bucket", "list");
      const preview = await cli.json(...command, "--dry-run");
      assert.deepEqual(await cli.json("bucket", "list"), before);
      assert.notDeepEqual(preview.changes, []);
      assert.deepEqual(preview, await cli.json(...command));
    }
    const { stdout, stderr } = await cli.attempt("bucket", "set", "b", await cli.file(`trash = "7d"\n${USER_RULES}`), "--dry-run");
    assert.match(stdout, /added rule: /);
    assert.match(stderr, /nothing has changed/);
    assertFails(await cli.attempt("bucket", "set", "b", await cli.file("public_reed = true"), "--dry-run"), /public_reed/, 2);
    assertFails(await cli.attempt("bucket", "set", "b", await cli.file(""), "--dry-run"), /cannot be turned off/, 2);
    assertFails(await cli.attempt("bucket", "set", "B!", await cli.file(""), "--dry-run"), /bucket/, 2);
  });

  test("--expires and --expires-in mean the same in every command", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    await new Issuer().register(server.cli);
    await server.cli.run("bucket", "create", "b");
    await server.put("b/dir/k", "k");
    const day = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 10);
    const commands = ["sign b/dir/k", "share create b/dir/k", "share folder b/dir/", "grant create b/dir/ --user=bob", "key create app"];
    for (const command of commands) {
      for (const flag of ["--expires", "--expires-in"]) {
        const made = await server.json(...command.split(" "), flag, `${day} 12:00 UTC`);
        const described = command.startsWith("key") ? (await server.json("key", "list")).find(({ id }) => id === made.id) : made;
        const expires = new Date(described.expires_unix_ms ?? described.expires);
        assert.equal(expires.toJSON()?.slice(0, 10), day, `${command} ${flag}`);
      }
    }
  });

  test("a BOM, lower-case units and a loose endpoint are understood", async (t) => {
    const scope = Scope.of(t);
    const flags = ["--capacity=2.5gb", "--tls-cert=keys/cert.pem", "--tls-key=keys/key.pem"];
    const server = await Server.create(scope, "node", { secrets: await createSecrets(scope), flags });
    for (const name of ["cert.pem", "key.pem", "ca.pem"]) {
      const file = join(scope.folder, "keys", name);
      writeFileSync(file, `\ufeff${readFileSync(file, "utf8").replaceAll("\n", "\r\n")}`);
    }
    server.spawn();
    await server.untilLogged(({ ready }) => ready);
    const cli = new Cli(scope, binary, `HTTPS://127.0.0.1:${server.port}/,`, ["--ca=keys/ca.pem", server.secrets.cliFlag]);
    await until("it is registered", async () => (await cli.status()).nodes.length > 0);
    assert.equal((await cli.status()).nodes[0].capacity, 2.5e9);
  });

  test("times and durations are spelt alike everywhere, and printed readably", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    const { cli } = server;
    assert.match(await cli.run("bucket", "set", "b", await cli.file('trash = "6mo"')), /trash.*6 ?months/);
    await server.put("b/k", "k");
    assert.match((await cli.attempt("rewind", "b", "--dry-run", "--to=2020-12-30 14:00:00 UTC")).stderr, /back to 2020-12-30T14:00:00/);
    await cli.run("rewind", "b", "--dry-run", "--to=1mo");
    await cli.run("expire", "b", "--dry-run", "--in=1mo");
    const day = new Date(Date.now() + 3 * 86_400_000).toISOString().slice(0, 10);
    for (const command of [["sign"], ["share", "create"]]) {
      const told = (time) => cli.attempt(...command, "b/k", `--expires-in=${time}`);
      assert.match((await told(`${day} 12:00 UTC`)).stderr, new RegExp(`expires ${day}`));
      for (const time of [day, "6m"]) assert.match((await told(time)).stderr, /expires \d{4}-/);
      assertFails(await told("2020-01-31"), /has passed/, 2);
    }
  });

  test("switches take 0 and 1, and an ignored proxy gets a warning", async (t) => {
    const scope = Scope.of(t);
    for (const value of ["0", "1"]) {
      const [client, peer, proxy] = [await freePort(), await freePort(), await freePort()].map((port) => `127.0.0.1:${port}`);
      const variables = { HOLDFAST_NO_FSYNC: value, HOLDFAST_ACCESS_LOG: value, HTTPS_PROXY: `http://ann:hidden@${proxy}` };
      const flags = [`--data-dir=${value}`, `--client-listen=${client}`, `--peer-listen=${peer}`, "--stop-grace-s=0"];
      const node = scope.spawn("node", binary, ["serve", ...flags], variables);
      await untilServing(node, `http://${client}/readyz`);
      node.kill("SIGTERM");
      await node.exited;
      assert.equal(/WARN.*fsync/.test(node.stderr), value === "1", node.stderr);
      assert.match(node.stderr, /HTTPS?_PROXY is ignored/i);
      assert.doesNotMatch(node.stderr, /hidden/);
    }
  });

  test("an error in the settings file does not quote a secret", async (t) => {
    const server = await Server.create(Scope.of(t), "node");
    server.flags = [`--config=${await server.cli.file('otlp-headers = ["x-key=hidden"]')}`];
    await server.assertRefusesToStart(/line 1.*expected a string/s);
    assert.doesNotMatch(server.program.stderr, /hidden/);
  });

  test("a key is revoked by its name, if that is unique", async (t) => {
    const scope = Scope.of(t);
    const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    const [old, current] = [await server.json("key", "create", "app"), await server.json("key", "create", "app")];
    assertFails(await server.cli.attempt("key", "revoke", "app"), new RegExp(`several keys.*${current.id}`), 2);
    await server.cli.run("key", "revoke", old.id);
    await server.cli.run("key", "revoke", "app");
    assert.deepEqual(await server.json("key", "list"), []);
    assertFails(await server.cli.attempt("key", "revoke", "app"), /no such key/, 3);
  });

  test("every command that prints data takes --json", async (t) => {
    const scope = Scope.of(t);
    async function lacking(path) {
      const help = scope.spawn("help", binary, [...path, "-h"]);
      await help.exited;
      const [, list] = help.stdout.match(/^Commands:\n((?: .*\n)+)/m) ?? [];
      if (!list) return help.stdout.includes("--json") ? [] : [path.join(" ")];
      const names = list.match(/(?<=^ {2})[\w-]+/gm).filter((name) => name !== "help");
      return (await Promise.all(names.map((name) => lacking([...path, name])))).flat();
    }
    assert.deepEqual((await lacking([])).sort(), WITHOUT_DATA.toSorted());
  });
});
