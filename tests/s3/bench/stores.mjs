// Starts each compared store with fsync on and an empty bucket. Each resolves to `{ id, secret, urls, pids }`.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { CreateBucketCommand, PutObjectCommand, S3Client } from "@aws-sdk/client-s3";

import { codingFlags, shardsOf } from "../../coding/cluster.mjs";
import { Cli } from "../../harness/cli.mjs";
import { StorageNode } from "../../harness/cluster.mjs";
import { freePort } from "../../harness/ports.mjs";
import { until, untilServing } from "../../harness/wait.mjs";

const HOST = "127.0.0.1";
export const MINIO_HOST = "192.0.2.1";
const BUCKET = "bench";
const REGION = "us-east-1";
const NODES = ["n1", "n2", "n3"];
const SEAWEEDFS_SETTLE_MS = 5000;
const MINIO_SETTLE_MS = 20_000;

const hex = (bytes) => randomBytes(bytes).toString("hex");
const freeAddress = async () => `${HOST}:${await freePort()}`;

/** Each process has one disk. If a code has more shards than that, the further disks go to the processes in turn. */
function disksOf(name, coding) {
  const disks = Array.from({ length: coding ? shardsOf(coding) : NODES.length }, (_, at) => at);
  const own = disks.filter((at) => NODES[at % NODES.length] === name);
  return own.map((_, number) => (number === 0 ? name : `${name}-disk-${number + 1}`));
}

/** Secured nodes with peer TLS. */
export async function holdfast(scope, { binary, nodes, coding }) {
  await run(scope, binary, "init", "keys");
  const [urls, programs] = [[], []];
  const flags = [...(nodes > 1 ? ["--registry-dir=registry"] : []), ...(coding ? codingFlags(coding) : []), "--secrets-file=keys/secrets.toml"];
  for (const name of NODES.slice(0, nodes)) {
    const further = disksOf(name, coding).slice(1);
    const diskFlags = further.flatMap((disk) => [`--data-dir=${join(scope.folder, disk)}`, "--allow-shared-device", `--state-dir=${name}-state`]);
    const node = await StorageNode.create(scope, name, [...flags, ...diskFlags]);
    // A further disk listens on the next peer port, which is also the next one to be handed out.
    if (further.length > 0) await freePort();
    urls.push(node.url);
    programs.push(node.spawn(binary));
  }
  await Promise.all(programs.map((program, at) => untilServing(program, `${urls[at]}/readyz`)));
  const cli = new Cli(scope, binary, urls[0], ["--token-file=keys/admin.key"]);
  await cli.run("cluster", "wait", `--nodes=${coding ? shardsOf(coding) : nodes}`);
  const { stdout, stderr } = await cli.attempt("key", "create", "bench", "--role=admin");
  return withBucket({ id: stderr.match(/created key (\S+);/)[1], secret: stdout.trim(), urls }, programs);
}

/** Three nodes with three copies and no compression. */
export async function garage(scope) {
  const [urls, programs, rpcSecret] = [[], [], hex(32)];
  for (const name of NODES) {
    const [rpc, s3, admin] = [await freeAddress(), await freeAddress(), await freeAddress()];
    const settings = `
      metadata_dir = "${name}/meta"
      data_dir = "${name}/data"
      replication_factor = 3
      metadata_fsync = true
      data_fsync = true
      compression_level = "none"
      rpc_bind_addr = "${rpc}"
      rpc_public_addr = "${rpc}"
      rpc_secret = "${rpcSecret}"
      s3_api = { s3_region = "${REGION}", api_bind_addr = "${s3}" }
      admin = { api_bind_addr = "${admin}" }`;
    writeFileSync(join(scope.folder, `${name}.toml`), settings);
    urls.push(`http://${s3}`);
    programs.push(scope.spawn(name, "garage", ["-c", `${name}.toml`, "server"], { RUST_LOG: "error" }));
    await untilServing(programs.at(-1), `http://${admin}/metrics`);
  }
  const cli = (...args) => run(scope, "garage", "-c", `${NODES[0]}.toml`, ...args);
  for (const name of NODES) {
    const node = (await run(scope, "garage", "-c", `${name}.toml`, "node", "id", "-q")).trim();
    if (name !== NODES[0]) await cli("node", "connect", node);
    await cli("layout", "assign", "-z", name, "-c", "100G", node.slice(0, 16));
  }
  await cli("layout", "apply", "--version", "1");
  const [id, secret] = [`GK${hex(12)}`, hex(32)];
  await cli("key", "import", "--yes", id, secret);
  await cli("key", "allow", "--create-bucket", id);
  return withBucket({ id, secret, urls }, programs);
}

/** Three volume servers with three copies. The first process is also master, filer and S3 gateway. */
export async function seaweedfs(scope) {
  const [id, secret] = [hex(8), hex(16)];
  const identity = { name: "bench", credentials: [{ accessKey: id, secretKey: secret }], actions: ["Admin", "Read", "Write", "List"] };
  writeFileSync(join(scope.folder, "s3.json"), JSON.stringify({ identities: [identity] }));
  const ports = {};
  for (const part of ["master", "filer", "s3", ...NODES]) ports[part] = [await freePort(), await freePort()];
  const listen = (part, prefix) => [`-${prefix}port=${ports[part][0]}`, `-${prefix}port.grpc=${ports[part][1]}`];
  const [master, filer] = ["master", "filer"].map((part) => `-${part}=${HOST}:${ports[part].join(".")}`);
  const server = [
    ...["server", "-filer", "-s3", "-s3.config=s3.json", "-s3.port.iceberg=0", `-s3.ip.bind=${HOST}`, "-volume.max=100"],
    ...["-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock", "-master.telemetry=false", "-master.defaultReplication=002"],
    ...["master", "filer", "s3"].flatMap((part) => listen(part, `${part}.`)),
  ];
  const programs = NODES.map((name, at) => {
    mkdirSync(join(scope.folder, name));
    const role = at === 0 ? [...server, ...listen(name, "volume.")] : ["volume", master, "-max=100", ...listen(name, "")];
    return scope.spawn(name, "weed", ["-logtostderr", ...role, `-dir=${name}`, `-ip=${HOST}`, `-ip.bind=${HOST}`]);
  });
  const store = await withBucket({ id, secret, urls: [`http://${HOST}:${ports.s3[0]}`] }, programs);
  const input = "fs.configure -locationPrefix=/buckets/ -fsync -apply\n";
  const options = { input, cwd: scope.folder, env: { ...process.env, TMPDIR: scope.folder }, stdio: "pipe", encoding: "utf8", timeout: 60_000 };
  assert.match(execFileSync("weed", ["shell", master, filer], options), /"fsync":\s+true/);
  // It takes its first put while it still creates volumes, and fails concurrent ones then.
  await sleep(SEAWEEDFS_SETTLE_MS);
  return withBucket(store, programs);
}

/** Three processes use 2+1, unless `coding` names another code. */
export async function minio(scope, { nodes, coding }) {
  const [id, secret, urls] = [hex(8), hex(16), []];
  while (urls.length < nodes) urls.push(`http://${MINIO_HOST}:${await freePort()}`);
  // MINIO_CI_CD lets it use folders on the root disk.
  const variables = { MINIO_ROOT_USER: id, MINIO_ROOT_PASSWORD: secret, MINIO_BROWSER: "off", MINIO_UPDATE: "off", MINIO_CI_CD: "1" };
  if (coding) variables.MINIO_STORAGE_CLASS_STANDARD = `EC:${coding.split("+")[1]}`;
  const drives = urls.flatMap((url, at) => disksOf(NODES[at], coding).map((disk) => (nodes > 1 ? url : "") + join(scope.folder, disk)));
  const start = (url, at) => scope.spawn(NODES[at], "minio", ["server", "--quiet", `--address=${new URL(url).host}`, "--certs-dir=certs", ...drives], variables);
  const store = await withBucket({ id, secret, urls }, urls.map(start));
  // It takes puts before every process has all drives.
  if (nodes > 1) await sleep(MINIO_SETTLE_MS);
  return store;
}

async function run(scope, command, ...args) {
  const program = scope.spawn(command, command, args);
  assert.equal(await program.exited, 0, `${command} ${args.join(" ")}: ${program.stderr}`);
  return program.stdout;
}

/** Creates the bucket, and waits until every URL takes a put. */
async function withBucket(store, programs) {
  const credentials = { accessKeyId: store.id, secretAccessKey: store.secret };
  for (const endpoint of store.urls) {
    const client = new S3Client({ endpoint, credentials, region: REGION, forcePathStyle: true, defaultsMode: "standard", maxAttempts: 1 });
    const attempt = (command) => client.send(command).catch(() => undefined);
    await until(`${endpoint} takes a put`, async () => {
      for (const { name, status, stderr } of programs) assert.equal(status, undefined, `${name} has exited: ${stderr}`);
      if (endpoint === store.urls[0]) await attempt(new CreateBucketCommand({ Bucket: BUCKET }));
      return attempt(new PutObjectCommand({ Bucket: BUCKET, Key: "ready", Body: "yes" }));
    });
    client.destroy();
  }
  return { ...store, pids: programs.map((program) => program.pid) };
}
