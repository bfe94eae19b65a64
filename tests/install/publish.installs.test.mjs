// Runs the release workflow's scripts against registries on loopback. Needs skopeo, helm and docker-registry.

import assert from "node:assert/strict";
import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";

import { PLATFORM_PACKAGES, platformPackage } from "../../client-wasm/server/src/binary.mjs";
import { stageBinary, stageLauncher } from "../../client-wasm/server/stage.mjs";
import { digestOf } from "../../xtask/publish/oci-repository.mjs";
import { freeUrl, Project, REPOSITORY, VERSION } from "./project.mjs";
import { PASSWORD, startNpmRegistry, startOciRegistry } from "./registries.mjs";
import { GITHUB, StandInRelease, TARGETS } from "./stand-in-release.mjs";

const SCRIPTS = join(REPOSITORY, "xtask/publish");
const PACKAGES = [...PLATFORM_PACKAGES, "holdfast", "holdfast-server"];
const IDENTICAL = "already published, identical";
const STAGED = "staged: not public until a maintainer runs `npm stage approve`";

const project = new Project();
after(project.remove);
// No stable version has staging.
await project.npmInstall(["--ignore-scripts", "verdaccio@9.0.0-next-9.31"]);
const npm = await startNpmRegistry(project);
const oci = await startOciRegistry(project);

/** All are set, so that none of the developer's own can apply. */
const SETTINGS = {
  ...GITHUB,
  NPM_REGISTRY: npm.url,
  NPM_TOKEN: npm.maintainer,
  IMAGE_REPOSITORY: `${oci}/owner/holdfast`,
  IMAGE_USERNAME: "maintainer",
  IMAGE_PASSWORD: PASSWORD,
  CHART_REPOSITORY: `${oci}/owner/charts/holdfast`,
  CHART_USERNAME: "maintainer",
  CHART_PASSWORD: PASSWORD,
};
const ONLY_NPM = { IMAGE_PASSWORD: "", CHART_PASSWORD: "" };
const NO_SETTINGS = { ...Object.fromEntries(Object.keys(SETTINGS).map((name) => [name, ""])), ...GITHUB };

test("without credentials, every publication is reported as skipped", async () => {
  const { code, results, summary, stdout } = await publish(standIn("1.0.0"), NO_SETTINGS);
  assert.equal(code, 0);
  const secrets = ["IMAGE_PASSWORD", "CHART_PASSWORD", ...PACKAGES.map(() => "NPM_TOKEN")];
  assert.deepEqual(results, secrets.map((secret) => `skipped: the secret ${secret} is not set`));
  assert.doesNotMatch(summary, /published/);
  assert.equal(stdout.match(/^::warning title=Not published::/gm)?.length, results.length);
});

test("a chart is skipped with its image", async () => {
  const { results } = await publish(standIn("1.0.0"), { IMAGE_PASSWORD: "", NPM_TOKEN: "" });
  assert.equal(results[1], "skipped: its image is skipped");
});

test("a dry run writes nothing, even with credentials", async () => {
  for (const settings of [{}, NO_SETTINGS]) {
    const { code, results } = await publish(standIn("1.0.0"), settings, []);
    assert.equal(code, 0);
    assert.deepEqual(new Set(results), new Set(["dry run: checked, not published"]));
  }
  await assertUnpublished("1.0.0");
});

test("a pre-release is not a package's first version", async () => {
  const { code, results } = await publish(standIn("1.0.0-rc.1"), ONLY_NPM);
  assert.equal(code, 0);
  for (const result of results.slice(2)) assert.match(result, /^skipped: a pre-release would become `latest`/);
  await assertUnpublished("1.0.0-rc.1");
});

test("bad settings and failed look-ups stop the run before its first write", async () => {
  const release = standIn("1.0.0");
  /** @type {[Record<string, string>, RegExp][]} */
  const cases = [
    [{ NPM_REGISTRY: "" }, /NPM_TOKEN is set, but the variable NPM_REGISTRY is not/],
    [{ NPM_REGISTRY: npm.url.replace("http", "ftp") }, /must be an https URL/],
    [{ NPM_REGISTRY: (await freeUrl()).href }, /cannot reach/],
    [{ IMAGE_REPOSITORY: `${oci}/Owner/holdfast` }, /in lower case/],
    [{ CHART_REPOSITORY: SETTINGS.IMAGE_REPOSITORY }, /must differ/],
    [{ CHART_REPOSITORY: `${oci}/charts` }, /must end with \/holdfast/],
    [{ CHART_PASSWORD: "wrong" }, /skopeo login failed/],
  ];
  for (const [settings, reason] of cases) await assertRefused(release, reason, settings);
  await assertUnpublished("1.0.0");
});

test("unfit packages stop the run before its first write", async () => {
  /** @type {[(release: StandInRelease) => void, RegExp][]} */
  const cases = [
    [(release) => release.writeTarball("holdfast", { private: true }), /is private/],
    [(release) => release.writeTarball("holdfast", { version: "0.9.0" }), /holds holdfast@0.9.0/],
    [(release) => release.writeTarball("holdfast", { repository: undefined }), /does not name the repository/],
    [(release) => release.writeTarball("holdfast", { exports: { ".": { default: "./dist/index.js" } } }), /lacks .\/dist\/index.js/],
    [(release) => release.writeTarball("holdfast-server", { optionalDependencies: { other: "0.9.0" } }), /depends on other@0.9.0/],
    [(release) => rmSync(join(release.folder, "holdfast-server-darwin-x64-1.0.0.tgz")), /lacks holdfast-server-darwin-x64/],
    [(release) => release.writeImage(TARGETS.arm64, { architecture: "amd64" }), /is for linux\/amd64, not linux\/arm64/],
  ];
  for (const [spoil, reason] of cases) {
    const release = standIn("1.0.0");
    spoil(release);
    await assertRefused(release, reason);
  }
  await assertUnpublished("1.0.0");
});

test("a rerun finishes a partial publication", async () => {
  const release = standIn("1.0.0");
  const first = await publish(release, { NPM_TOKEN: npm.limited });
  assert.equal(first.code, 1);
  assert.deepEqual(first.results, [...Array(7).fill("published"), "failed: it may or may not have arrived"], first.stderr);
  assert.deepEqual(first.stderr.match(/(?<=^Publishing npm )[^@]+/gm), PACKAGES);

  const second = await publish(release);
  assert.equal(second.code, 0, second.stderr);
  assert.deepEqual(second.results, [...Array(7).fill(IDENTICAL), "published"]);
  for (const name of PACKAGES) assert.deepEqual((await packument(name))["dist-tags"], { latest: "1.0.0" });
});

test("the tag has both architectures, and the chart runs it", async () => {
  const index = await (await registryGet("owner/holdfast/manifests/1.0.0")).text();
  const source = [`--creds=maintainer:${PASSWORD}`, "--tls-verify=false", `docker://${SETTINGS.IMAGE_REPOSITORY}:1.0.0`];
  for (const architecture of Object.keys(TARGETS)) {
    const image = JSON.parse(await project.run("skopeo", [`--override-arch=${architecture}`, "inspect", "--config", ...source]));
    assert.deepEqual([image.architecture, image.config.User], [architecture, "7070"]);
  }
  const { layers } = await (await registryGet("owner/charts/holdfast/manifests/1.0.0")).json();
  project.write("chart.tgz", Buffer.from(await (await registryGet(`owner/charts/holdfast/blobs/${layers[0].digest}`)).arrayBuffer()));
  assert.match(await project.run("helm", ["show", "chart", "chart.tgz"]), /^appVersion: 1\.0\.0$.*^version: 1\.0\.0$/ms);
  const rendered = await project.run("helm", ["template", "chart.tgz", "--kube-version=1.30.0", "--set=monitoring.tokenSecret=a"]);
  assert.deepEqual(new Set(rendered.match(/(?<=image: ")[^"]+/g)), new Set([`${SETTINGS.IMAGE_REPOSITORY}:1.0.0@${digestOf(index)}`]));
});

test("different content under a published version is refused", async () => {
  const otherImage = standIn("1.0.0");
  otherImage.writeImage(TARGETS.arm64, { architecture: "arm64", author: "another build" });
  await assertRefused(otherImage, /image \S+ is already published with different content/);

  const otherClient = standIn("1.0.0");
  otherClient.writeTarball("holdfast", { description: "another build" });
  await assertRefused(otherClient, /npm holdfast@1.0.0 is already published with different content/);

  const moved = { IMAGE_REPOSITORY: `${oci}/moved/holdfast` };
  await assertRefused(standIn("1.0.0"), /chart \S+ is already published with different content/, moved);
  assert.equal((await registryGet("moved/holdfast/manifests/1.0.0")).status, 404);

  assert.deepEqual(new Set((await publish(standIn("1.0.0"))).results), new Set([IDENTICAL]));
});

test("neither a pre-release nor a fix of an older series becomes latest", async () => {
  for (const version of ["1.1.0-rc.1", "0.10.1"]) {
    assert.deepEqual(new Set((await publish(standIn(version))).results), new Set(["published"]));
  }
  for (const name of PACKAGES) {
    assert.deepEqual((await packument(name))["dist-tags"], { latest: "1.0.0", next: "1.1.0-rc.1", "latest-0.10": "0.10.1" });
  }
});

test("a registry with staging has the packages only once they are approved", async () => {
  const registry = await startNpmRegistry(project, { hasStaging: true });
  const settings = { ...ONLY_NPM, NPM_REGISTRY: registry.url, NPM_TOKEN: registry.maintainer };
  project.write("staging.npmrc", `${registry.url.replace("http:", "")}:_authToken=${registry.maintainer}\n`);
  const isolation = [`--registry=${registry.url}`, "--userconfig=staging.npmrc", `--cache=${project.path(".npm")}`];
  /** @param {string[]} args */
  const stage = (...args) => project.run("npm", ["stage", ...args, ...isolation]);
  const release = standIn("1.0.0");

  const partial = await publish(release, { ...settings, NPM_TOKEN: registry.limited });
  assert.deepEqual(partial.results.slice(2, -1), Array(5).fill(STAGED), partial.stderr);
  assert.equal(partial.code, 1);
  const rerun = await publish(release, settings);
  assert.equal(rerun.code, 0, rerun.stderr);
  assert.deepEqual(rerun.results.slice(2), Array(6).fill(STAGED));
  assert.equal(rerun.stdout.match(/^::warning title=Not published::npm .* was staged/gm)?.length, 6);
  for (const name of PACKAGES) assert.equal((await packument(name, registry)).versions?.["1.0.0"], undefined);

  const otherClient = standIn("1.0.0");
  otherClient.writeTarball("holdfast", { description: "another build" });
  await assertRefused(otherClient, /npm holdfast@1.0.0 is already staged with different content/, settings);

  /** @type {{ id: string, packageName: string }[]} */
  const staged = JSON.parse(await stage("list", "--json"));
  assert.deepEqual(staged.map(({ packageName }) => packageName).sort(), [...PACKAGES].sort());
  for (const { id } of staged) await stage("approve", id);
  for (const name of PACKAGES) assert.deepEqual((await packument(name, registry))["dist-tags"], { latest: "1.0.0" });
  assert.deepEqual((await publish(standIn("1.0.0"), settings)).results.slice(2), Array(6).fill(IDENTICAL));
});

test("the repository's own npm packages are fit to publish", async () => {
  const release = standIn(VERSION);
  const client = project.path("client");
  cpSync(join(REPOSITORY, "client-wasm/js"), client, { recursive: true, filter: (path) => !path.endsWith("/node_modules") });
  project.write("binary", "");
  const folders = [client, stageLauncher(project.path("launcher")), stageBinary(project.path(platformPackage()), project.path("binary"))];
  await project.run("node", [join(SCRIPTS, "name-repository.mjs"), ...folders.map((folder) => join(folder, "package.json"))], { env: GITHUB });
  await project.run("npm", ["pack", "--loglevel=warn", `--cache=${project.path(".npm")}`, `--pack-destination=${release.folder}`, ...folders]);
  const { code, stderr } = await publish(release, NO_SETTINGS, []);
  assert.equal(code, 0, stderr);
});

test("a rerun completes the draft, and replaces none of its files", async () => {
  // A stand-in for gh, which keeps a release as a directory.
  mkdirSync(project.path("bin"));
  project.write("bin/gh", `#!/bin/bash -e
    echo "$*" >>gh.log; mkdir -p releases
    case $2 in
      list) ls releases ;;
      view) ls "releases/$3" ;;
      download) cp "releases/$3/$5" "$7" ;;
      create) mkdir "releases/$3"; cp "\${@: -1}" "releases/$3" ;;
      upload) cp "\${@:4}" "releases/$3" ;;
    esac`);
  chmodSync(project.path("bin/gh"), 0o755);
  const env = { PATH: `${project.path("bin")}:${process.env.PATH}` };
  /** @param {string[]} files */
  const draft = (...files) => project.run(join(SCRIPTS, "draft-release"), ["v1.0.0-rc.1", ...files], { env });
  for (const file of ["a", "b", "c"]) project.write(file, file);
  await draft("a");
  await draft("a", "b");
  await draft("a", "b");
  project.write("b", "another build");
  await assert.rejects(draft("c", "b"), /has a different b/);
  assert.deepEqual(readFileSync(project.path("gh.log"), "utf8").match(/^release (create|upload).*/gm), [
    "release create v1.0.0-rc.1 --draft --verify-tag --generate-notes --prerelease a",
    "release upload v1.0.0-rc.1 b",
  ]);
});

/** @param {string} version */
function standIn(version) {
  return new StandInRelease(project.folder, version);
}

/** `results` is the last column of the run's summary. @param {StandInRelease} release @param {Record<string, string>} settings */
async function publish({ folder, version }, settings = {}, flags = ["--publish"]) {
  project.write("summary.md", "");
  const env = { ...SETTINGS, ...settings, GITHUB_STEP_SUMMARY: project.path("summary.md") };
  const job = project.start("node", [join(SCRIPTS, "main.mjs"), "--packages", folder, "--version", version, ...flags], { env });
  const code = await job.ended;
  const summary = readFileSync(project.path("summary.md"), "utf8");
  for (const secret of [PASSWORD, npm.maintainer]) assert(!`${summary}${job.stdout}${job.stderr}`.includes(secret));
  return { code, summary, results: summary.match(/(?<=` \| ).*(?= \|$)/gm) ?? [], stdout: job.stdout, stderr: job.stderr };
}

/** @param {StandInRelease} release @param {RegExp} reason @param {Record<string, string>} settings */
async function assertRefused(release, reason, settings = {}) {
  const { code, results, stderr } = await publish(release, settings);
  assert.match(stderr, reason);
  assert.equal(code, 1);
  assert(!results.some((result) => result === "published"));
}

/** @param {string} version */
async function assertUnpublished(version) {
  for (const name of PACKAGES) assert.equal((await packument(name)).versions?.[version], undefined);
  for (const path of ["owner/holdfast", "owner/charts/holdfast"]) assert.equal((await registryGet(`${path}/manifests/${version}`)).status, 404);
}

/** @param {string} name */
async function packument(name, registry = npm) {
  return (await fetch(`${registry.url}${name}`)).json();
}

/** @param {string} path */
function registryGet(path) {
  const accept = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json";
  return fetch(`http://${oci}/v2/${path}`, { headers: { accept, authorization: `Basic ${btoa(`maintainer:${PASSWORD}`)}` } });
}
