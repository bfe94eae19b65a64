// Publishes a release's image, chart and npm packages, and reports what became of each. CONTRIBUTING.md lists the settings.
// Without --publish it is a dry run, which checks and assembles everything and contacts no registry.
//
// usage: node xtask/publish/main.mjs --packages DIR [--version VERSION] [--publish]

import { appendFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

import { chartArtifact } from "./chart.mjs";
import { imageArtifact } from "./image.mjs";
import { npmArtifacts } from "./npm.mjs";
import { setting } from "./release.mjs";

/** @import { Artifact } from "./release.mjs" */

const USAGE = "usage: node xtask/publish/main.mjs --packages DIR [--version VERSION] [--publish]";
/** SemVer without build metadata, which npm drops and an OCI tag cannot hold. */
const VERSION = /^\d+\.\d+\.\d+(-[0-9A-Za-z.-]+)?$/;
/** The report's text for each outcome, and for each finding that leaves nothing to do. */
const RESULTS = {
  published: "published",
  identical: "already published, identical",
  staged: "staged: not public until a maintainer runs `npm stage approve`",
};

/** The result of each artifact so far, in the order of publication. @type {Map<string, string>} */
const results = new Map();
const work = mkdtempSync(join(tmpdir(), "holdfast-publish-"));
let failure;
try {
  await main();
} catch (error) {
  failure = error instanceof Error ? error.message : String(error);
  process.exitCode = 1;
} finally {
  rmSync(work, { recursive: true });
}
report(failure);

async function main() {
  const { values } = parseArgs({ options: { packages: { type: "string" }, version: { type: "string" }, publish: { type: "boolean" } } });
  if (!values.packages) throw new Error(USAGE);
  const version = values.version ?? JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")).version;
  if (!VERSION.test(version)) throw new Error(`the version ${version} is not MAJOR.MINOR.PATCH[-PRERELEASE]`);
  const release = { version, packages: resolve(values.packages), work };

  // The chart follows its image. npm is last, because it never frees a version again.
  const image = imageArtifact(release);
  const artifacts = [image, chartArtifact(release, image), ...npmArtifacts(release)];
  for (const { name } of artifacts) results.set(name, values.publish ? "not attempted" : "dry run: checked, not published");
  if (!values.publish) return;

  // Every registry is read before any is written, so that a conflict cannot leave a mix of two builds.
  for (const artifact of await absentOnes(artifacts)) {
    results.set(artifact.name, "failed: it may or may not have arrived");
    console.error(`Publishing ${artifact.name}`);
    results.set(artifact.name, RESULTS[artifact.publish()]);
  }
}

/** Records the results of the others. @param {Artifact[]} artifacts */
async function absentOnes(artifacts) {
  const absent = [];
  for (const artifact of artifacts) {
    const { name, skipReason } = artifact;
    results.set(name, "failed: nothing was written");
    const finding = skipReason ? { skipReason } : await artifact.look();
    if (finding === "absent") {
      results.set(name, "not attempted");
      absent.push(artifact);
    } else {
      results.set(name, typeof finding === "string" ? RESULTS[finding] : `skipped: ${finding.skipReason}`);
    }
  }
  return absent;
}

/** Prints the results, and on GitHub also puts them on the run's page. @param {string | undefined} failure */
function report(failure) {
  for (const [name, result] of results) console.log(`${name} - ${result}`);
  if (failure) console.error(`error: ${failure}`);
  const summary = setting("GITHUB_STEP_SUMMARY");
  if (!summary) return;

  const rows = [...results].map(([name, result]) => `| \`${name}\` | ${result} |\n`);
  const table = rows.length > 0 ? `| Artifact | Result |\n|---|---|\n${rows.join("")}` : "Nothing was published.\n";
  appendFileSync(summary, `## Registries\n\n${table}${failure ? `\n\`\`\`\n${failure}\n\`\`\`\n` : ""}`);
  // The job is green after skipping or staging, so an annotation says what the colour does not.
  for (const [name, result] of results) {
    if (/^(skipped|staged)/.test(result)) console.log(`::warning title=Not published::${name} was ${result}`);
  }
}
