// The routes that install the binary or the Rust client.

import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";

import { buildOptions, GIT_URL } from "./git-source.mjs";
import { assertNotices } from "./notices.mjs";
import { installLocalStore } from "./npm-packages.mjs";
import { freeUrl, REPOSITORY } from "./project.mjs";

/** @import { Project } from "./project.mjs" */
/** @import { Route } from "./run.mjs" */

/** @type {Route} */
export const archive = async (project, { packages }) => {
  const file = verifiedPackage(packages, ".tar.gz");
  const folder = basename(file, ".tar.gz");
  await project.run("tar", ["-xzf", file]);
  assert.deepEqual(readdirSync(project.folder), [folder]);
  for (const name of ["LICENSE", "README.md", "completions/holdfast.bash"]) {
    assert(existsSync(project.path(`${folder}/${name}`)), `the archive lacks ${name}`);
  }
  assertNotices(project.path(folder));
  await assertConsole(await putAndGet(project, project.path(`${folder}/holdfast`)));
};

/** @type {Route} */
export const deb = async (project, { packages }) => {
  await project.run("dpkg-deb", ["--extract", verifiedPackage(packages, ".deb"), "root"]);
  assert.deepEqual(readdirSync(project.path("root/usr/bin")), ["holdfast"]);
  const unit = readFileSync(project.path("root/lib/systemd/system/holdfast.service"), "utf8");
  assert.match(unit, /^ExecStart=(\/usr\/bin\/)?holdfast serve/m);
  assertNotices(project.path("root/usr/share/doc/holdfast"));
  await assertConsole(await putAndGet(project, project.path("root/usr/bin/holdfast")));
};

/** @type {Route} */
export const image = async (project, { packages }) => {
  const images = verifiedPackage(packages, ".oci.tar");
  await project.run(join(REPOSITORY, "tests/install/image.sh"), [images]);
  await project.run("unshare", ["--net", process.execPath, join(REPOSITORY, "tests/install/minio-services.mjs"), images]);
};

/** @type {Route} */
export const cargo = async (project, { debug }) => {
  // First, so that a missing etcd is reported before the long build.
  const etcd = await startEtcd(project);
  const args = ["install", "--locked", "--git", GIT_URL, "holdfast-server", "--root", project.folder];
  await project.run("cargo", debug ? [...args, "--debug"] : args, buildOptions());
  assert.deepEqual(readdirSync(project.path("bin")), ["holdfast"]);
  await putAndGet(project, project.path("bin/holdfast"), ["--etcd", etcd, "--replication", "1"]);
  const keys = await project.run("etcdctl", ["--endpoints", etcd, "get", "--prefix", "--keys-only", "/holdfast/"]);
  assert.match(keys, /\/nodes\//);
};

/** @type {Route} */
export const rustClient = async (project, { packages }) => {
  const { endpoint } = await installLocalStore(project, packages);
  const manifest = `[package]
name = "first-steps"
edition = "2024"

[workspace]

[dependencies]
futures-util = "0.3"
holdfast = { git = "${GIT_URL}" }
tokio = { version = "1", features = ["macros", "rt"] }
`;
  project.write("Cargo.toml", manifest);
  cpSync(join(REPOSITORY, "client/examples/first_steps.rs"), project.path("src/main.rs"));
  assert.match(await project.run("cargo", ["run", "--", endpoint], buildOptions()), /^get +5 bytes: hello$/m);
};

/** @param {string} packages @param {string} extension */
function verifiedPackage(packages, extension) {
  const [name, ...others] = readdirSync(packages).filter((file) => file.endsWith(extension));
  assert(name && others.length === 0, `expected one ${extension} in ${packages}; run \`cargo xtask dist\``);
  const file = join(packages, name);
  const sum = createHash("sha256").update(readFileSync(file)).digest("hex");
  assert(readFileSync(join(packages, "SHA256SUMS"), "utf8").includes(`${sum}  ${name}`), `wrong checksum for ${name}`);
  return file;
}

/**
 * Starts a node, checks a round trip through the CLI, and returns the endpoint.
 * @param {Project} project @param {string} binary @param {string[]} settings
 */
async function putAndGet(project, binary, settings = []) {
  const { host, origin } = await freeUrl();
  const server = project.start(binary, ["serve", "--client-listen", host, "--peer-listen", "127.0.0.1:0", ...settings]);
  await server.waitForUrl(`${origin}/readyz`);
  const bytes = randomBytes(3 << 20);
  project.write("sent", bytes);
  await project.run(binary, ["put", "demo/object", "sent", "--endpoint", origin]);
  await project.run(binary, ["get", "demo/object", "received", "--endpoint", origin]);
  assert(bytes.equals(readFileSync(project.path("received"))), "the get returned other bytes");
  return origin;
}

/** @param {string} endpoint */
async function assertConsole(endpoint) {
  assert.match(await (await fetch(endpoint)).text(), /<script/, "the console is not embedded");
}

/** @param {Project} project */
async function startEtcd(project) {
  const client = (await freeUrl()).origin;
  const peer = (await freeUrl()).origin;
  const etcd = project.start("etcd", [
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ]);
  await etcd.waitForUrl(`${client}/health`);
  return client;
}
