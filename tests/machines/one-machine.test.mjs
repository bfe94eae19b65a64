// One machine's folders, keys and certificates: what is refused, what is waited out, and what the doctor says in time.

import assert from "node:assert/strict";
import { test } from "node:test";

import { until } from "../harness/wait.mjs";
import { assume } from "../s3/harness/sts.mjs";
import { Wire } from "../s3/harness/wire.mjs";
import { enterLab, Operator } from "./lab.mjs";

enterLab();

const URL = "http://127.0.0.1:7070";
const SERVE = "exec holdfast serve --config holdfast/node.toml --stop-grace-s=0 --wave=1024 --lease-ttl-s=2";
const WAIT = "holdfast cluster wait --timeout 2m --nodes";
const mount = (names) => `for name in ${names}; do mkdir -p /run/$name; mount -t tmpfs none /run/$name; done`;

class Standalone extends Operator {
  prelude = "export HOLDFAST_TOKEN_FILE=holdfast/admin.key";

  async start(initFlags, nodes = 1) {
    await this.run(`holdfast init ${initFlags}`);
    await this.serve(nodes);
    await this.run("echo kept > file; holdfast put files/k file");
    return this;
  }

  async serve(nodes = 1) {
    this.node = this.spawn(SERVE);
    await this.run(`${WAIT} ${nodes}`);
  }

  stop() {
    this.node.kill("SIGTERM");
    return this.node.exited;
  }

  async assertKept() {
    assert.equal(await this.run("holdfast get files/k -"), "kept\n");
  }
}

test("empty data-dirs do not replace a data-dir, and a disk must be mounted", async (t) => {
  const machine = await new Standalone(t).start("--no-tls");
  await machine.stop();
  await machine.run(`${mount("new")}; sed -i 's|^data-dir .*|data-dirs = ["/run/new"]|' holdfast/node.toml`);
  await machine.assertRefused(SERVE, /holdfast\/data holds this machine's data/);
  await machine.run("mv holdfast/data/* /run/new/");
  await machine.serve();
  await machine.assertKept();
  // Read-only, so that a wrong yes writes nothing there.
  await machine.assertRefused("mkdir disk; unshare --mount sh -c 'mount --bind -o ro /usr/share disk; holdfast disk add disk'", /root file system: mount its disk/);
});

test("two disks are warned of, and the remedy for a lost one works", async (t) => {
  const machine = new Standalone(t);
  await machine.run(mount("one two"));
  await machine.start("--no-tls --data-dirs /run/one,/run/two", 2);
  assert.match(machine.node.stderr, /with two disks, the loss of either stops/);
  await machine.run("rm -r /run/two/*");
  await machine.untilFinding(/holdfast cluster lost \w+/);
  // curl has no deadline, which could end the request before the node's refusal arrives.
  assert.match(await machine.run(`curl -sS --noproxy '*' -H "authorization: Bearer $(cat holdfast/admin.key)" ${URL}/o/files/k`), /holdfast cluster status/);
  const [remedy] = (await machine.run("holdfast cluster status")).match(/holdfast cluster lost \w+/);
  await machine.run("holdfast disk add /run/two");
  await until("the new disk runs", async () => (await machine.status()).nodes.length === 3);
  await machine.run(`${remedy} --accept-loss; ${WAIT} 2`);
  await machine.assertKept();
});

test("a key file that is edited by hand takes effect, or is reported before the next start", async (t) => {
  const machine = await new Standalone(t).start("--no-tls --encrypt");
  await machine.untilFinding(/key-beside-data: /);
  assert.doesNotMatch(await machine.run("holdfast doctor --ignore loss,key-beside-data || test $? = 1"), /key-beside-data/);
  await machine.run("cp holdfast/disk.key old; openssl rand -hex 32 | tee new > holdfast/disk.key");
  machine.node.kill("SIGHUP");
  await machine.untilFinding(/next-start: /);
  await machine.assertRefused("holdfast cluster ok-to-stop 127.0.0.1 --timeout 5s", /the next start would fail/);
  await machine.run("cat new old > holdfast/disk.key");
  await until("the folder is rewrapped", async () => !/next-start: /.test(await machine.findings()));
  await machine.run("cat new > holdfast/disk.key");
  await machine.stop();
  await machine.serve();
  await machine.assertKept();
});

test("undoing the edit that added a key loses nothing", async (t) => {
  const machine = await new Standalone(t).start("--no-tls --encrypt");
  await machine.run("cp holdfast/disk.key old; openssl rand -hex 32 | cat - old > holdfast/disk.key");
  await machine.untilFinding(/still lists an old disk key/);
  await machine.run("cat old > holdfast/disk.key");
  await until("the file is read", async () => !/still lists/.test(await machine.findings()));
  await machine.stop();
  await machine.serve();
  await machine.assertKept();
});

test("an old key's links and sessions end with it, even those from during the rotation", async (t) => {
  const machine = await new Standalone(t).start("--no-tls");
  const rotate = `holdfast cluster rotate secrets --endpoint ${URL}`;
  const newKey = async (name) => {
    const [accessKeyId, secretAccessKey] = (await machine.run(`holdfast key create ${name} --verbs read,share 2>&1 > ${name} | grep -oP 'created key \\K[^;]+'; cat ${name}`)).split("\n");
    return { accessKeyId, secretAccessKey };
  };
  /** Resolves to a function that tries what the key has handed out. */
  const handOut = async (name, key) => {
    const urls = (await machine.run(`holdfast share create files/k --token-file ${name}; holdfast sign files/k --token-file ${name}`)).trim().split("\n");
    const session = new Wire(URL, await assume(URL, key));
    return async () => (await Promise.all([...urls.map((url) => fetch(url)), session.send("GET", "/files/k")])).map((it) => it.ok ?? it.outcome === "200");
  };
  const old = await newKey("old");
  // Its S3 secret outlasts the rotation, but its token does not.
  await machine.run("openssl rand -hex 20 | holdfast key create app --access-key-id imported-app --secret-file /dev/stdin > app");
  const watches = [machine.spawn("exec holdfast watch files --token-file app")];
  await until("the watch has listed", () => watches[0].stdout);
  assert.match(await machine.run(`${rotate} || test $? = 4`), /these stop working:.*\n {2}.*key.*old/s);
  const tryOld = await handOut("old", old);
  const tryNew = await handOut("new", await newKey("new"));
  watches.push(machine.spawn("exec holdfast watch files"));
  await until("the watch has listed", () => watches[1].stdout);
  assert.deepEqual(await tryOld(), [true, true, true]);
  await machine.run(`${rotate} --yes`);
  await machine.run("holdfast put files/later file");
  await until("the watches react", () => watches.every((it) => it.status !== undefined || it.stdout.includes("later")));
  assert.deepEqual(watches.map((it) => it.stdout.includes("later")), [false, true]);
  assert.deepEqual(await tryOld(), [false, false, false]);
  assert.deepEqual(await tryNew(), [true, true, true]);
  assert.deepEqual((await machine.run("holdfast key list")).match(/.*retired.*/g).map((line) => line.includes(old.accessKeyId)), [true]);
});

test("init takes what people type, and grows an encrypted node with its key", async (t) => {
  const operator = new Operator(t);
  assert.match(await operator.run("holdfast init one --encrypt --host a.example,b.example 2>&1"), /ONE standalone node/);
  await operator.run("holdfast init cluster --secrets-from one --host 'a.example, B.example, c.example'");
  await operator.run("for file in secrets.toml disk.key; do cmp one/$file cluster/b.example/$file; grep -q $file cluster/b.example/node.toml; done");
  await operator.assertRefused(": > cluster/private_ca/etcd-members; holdfast cluster invite d.example", /etcd-members is empty/);
});
