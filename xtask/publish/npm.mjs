// The npm packages. The tarballs are published as they were built and tested, so a rerun can compare their hashes.
// A registry that offers staging gets them staged, because npm's own lets a token do no more than that.

import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, posix } from "node:path";

import { conflict, isLoopback, run, setting, skipReasonOf } from "./release.mjs";
import { repositoryUrl } from "./repository.mjs";

/** @import { Artifact, Outcome, Release } from "./release.mjs" */

/**
 * @typedef {{ name: string, file: string, dependencies: Record<string, string> }} Tarball
 * @typedef {{ "dist-tags"?: Record<string, string>, versions?: Record<string, { dist: { integrity?: string } }> }} Packument
 * @typedef {{ items: { version: string, shasum: string }[] }} Staging
 */

const CLIENT = "holdfast";
const LAUNCHER = "holdfast-server";
const LOOKUP_TIMEOUT_MS = 60_000;
/** npm's largest page. If a package has more staged versions and ours is among the rest, staging it again fails. */
const STAGED_VERSIONS_MAX = 100;

/**
 * The packages in the order of publication: the launcher is installable only once all of its binaries are.
 * @param {Release} release
 * @returns {Artifact[]}
 */
export function npmArtifacts(release) {
  const launcher = readTarball(release, LAUNCHER);
  const platforms = Object.entries(launcher.dependencies).map(([name, version]) => {
    if (version !== release.version) throw new Error(`${LAUNCHER} depends on ${name}@${version}, not ${release.version}`);
    return readTarball(release, name, ["bin/holdfast"]);
  });
  const tarballs = [...platforms, readTarball(release, CLIENT), launcher];
  const skipReason = skipReasonOf("NPM_TOKEN", ["NPM_REGISTRY"]);
  const registry = registryUrl();
  const isPrerelease = release.version.includes("-");
  /** The first package that has no stable version. It holds back the others, which are of no use without it. */
  const firstRelease = async () => {
    for (const { name } of tarballs) {
      if (!(await packument(registry, name))["dist-tags"]?.latest) return name;
    }
    return undefined;
  };

  return tarballs.map((tarball) => {
    const name = `npm ${tarball.name}@${release.version}`;
    let tag = "";
    let isStaged = false;
    return {
      name,
      skipReason,
      async look() {
        const known = await packument(registry, tarball.name);
        const published = known.versions?.[release.version];
        if (published) {
          if (published.dist.integrity !== integrity(tarball.file)) throw conflict(name);
          return "identical";
        }
        const staging = await stagingOf(registry, tarball.name);
        const staged = staging?.items.find(({ version }) => version === release.version);
        if (staged) {
          if (staged.shasum !== shasum(tarball.file)) throw stagedConflict(name);
          return "staged";
        }
        isStaged = staging !== undefined;
        // A registry makes a package's first version `latest`, whatever tag it is published with.
        const first = isPrerelease && (await firstRelease());
        if (first) return { skipReason: `a pre-release would become \`latest\`, because ${first} has no version yet` };
        tag = distTag(release.version, known["dist-tags"] ?? {});
        return "absent";
      },
      publish: () => publish({ file: tarball.file, tag, isStaged, registry, work: release.work }),
    };
  });
}

/**
 * Reads a tarball's manifest, and checks that the package is fit to publish.
 * @param {Release} release @param {string} name @param {string[]} furtherFiles
 * @returns {Tarball}
 */
function readTarball({ packages, version }, name, furtherFiles = []) {
  const fileName = `${name}-${version}.tgz`;
  const file = join(packages, fileName);
  if (!existsSync(file)) throw new Error(`${packages} lacks ${fileName}`);
  const manifest = JSON.parse(run("tar", ["-xzOf", file, "package/package.json"]));
  if (manifest.name !== name || manifest.version !== version) throw new Error(`${fileName} holds ${manifest.name}@${manifest.version}`);
  if (manifest.private) throw new Error(`${fileName} is private`);
  if (manifest.publishConfig) throw new Error(`${fileName} has a publishConfig, which could override the registry or the tag`);
  const repository = repositoryUrl();
  if (repository && manifest.repository?.url !== repository) throw new Error(`${fileName} does not name the repository ${repository}`);

  const files = new Set(run("tar", ["-tzf", file]).split("\n"));
  const needed = ["LICENSE", ...furtherFiles, ...pathsIn(manifest.exports), ...pathsIn(manifest.bin)];
  const missing = needed.find((path) => !files.has(posix.join("package", path)));
  if (missing) throw new Error(`${fileName} lacks ${missing}`);
  return { name, file, dependencies: manifest.optionalDependencies ?? {} };
}

/** @param {unknown} field `exports` or `bin` @returns {string[]} */
function pathsIn(field) {
  return typeof field === "string" ? [field] : Object.values(field ?? {}).flatMap(pathsIn);
}

/** Has no default, so that a token goes only where the maintainer sent it. Ends with a slash, or is empty if unset. */
function registryUrl() {
  const text = setting("NPM_REGISTRY");
  if (!text) return "";
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isSafe = url?.protocol === "https:" || (url?.protocol === "http:" && isLoopback(url.host));
  if (!url || !isSafe) throw new Error("NPM_REGISTRY must be an https URL");
  return `${url.origin}${url.pathname.replace(/\/?$/, "/")}`;
}

/** @param {string} registry @param {string} name @returns {Promise<Packument>} */
async function packument(registry, name) {
  // npm's own `write=true` bypasses the registry's cache, which may predate the failed attempt.
  return (await lookUp(registry, `${name}?write=true`)) ?? {};
}

/**
 * The package's versions that await approval. Undefined if the registry has no staging.
 * @param {string} registry @param {string} name @returns {Promise<Staging | undefined>}
 */
function stagingOf(registry, name) {
  return lookUp(registry, `-/stage?package=${name}&perPage=${STAGED_VERSIONS_MAX}`);
}

/** Returns the answer's JSON, or undefined after a 404. @param {string} registry @param {string} path */
async function lookUp(registry, path) {
  const headers = { authorization: `Bearer ${setting("NPM_TOKEN")}` };
  const response = await fetch(`${registry}${path}`, { headers, signal: AbortSignal.timeout(LOOKUP_TIMEOUT_MS) }).catch((error) => {
    throw new Error(`cannot reach ${registry}: ${error.cause?.message ?? error.message}`);
  });
  const body = await response.text();
  if (response.status === 404) return undefined;
  if (!response.ok) throw new Error(`${registry} answered ${response.status} for ${path}`);
  return JSON.parse(body);
}

/** @param {string} file */
function integrity(file) {
  return `sha512-${createHash("sha512").update(readFileSync(file)).digest("base64")}`;
}

/** The only hash that a registry lists for a staged version. @param {string} file */
function shasum(file) {
  return createHash("sha1").update(readFileSync(file)).digest("hex");
}

/** @param {string} name */
function stagedConflict(name) {
  return new Error(`${name} is already staged with different content. Rerun the run that staged it, or remove it with \`npm stage reject\``);
}

/**
 * `latest`, or `next` for a pre-release. A version older than that tag's gets its series' tag instead, such as `latest-0.3`.
 * @param {string} version @param {Record<string, string>} tags
 */
function distTag(version, tags) {
  const tag = version.includes("-") ? "next" : "latest";
  const current = tags[tag];
  // A stable version follows its own pre-releases, although it is a prefix of them.
  const isOlder = current && !current.startsWith(`${version}-`) && version.localeCompare(current, "en", { numeric: true }) < 0;
  return isOlder ? `${tag}-${version.split(".", 2).join(".")}` : tag;
}

/** @param {{ file: string, tag: string, isStaged: boolean, registry: string, work: string }} options @returns {Outcome} */
function publish({ file, tag, isStaged, registry, work }) {
  const config = join(work, "npmrc");
  // npm expands the variable, so the token is neither in a file nor in the arguments.
  writeFileSync(config, `${registry.replace(/^https?:/, "")}:_authToken=\${NPM_TOKEN}\n`);
  const isolation = [`--userconfig=${config}`, `--cache=${join(work, "npm")}`, "--ignore-scripts", "--no-update-notifier"];
  const command = isStaged ? ["stage", "publish"] : ["publish"];
  const args = [...command, file, `--registry=${registry}`, `--tag=${tag}`, "--access=public", "--dry-run=false", "--loglevel=warn"];
  run("npm", [...args, ...isolation], { cwd: work, env: { NPM_TOKEN: setting("NPM_TOKEN") } });
  return isStaged ? "staged" : "published";
}
