// The Helm chart, with the release's version and with the published image, by digest, as its default.

import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";

import { digestOf, OciRepository } from "./oci-repository.mjs";
import { conflict, isLoopback, run } from "./release.mjs";

/** @import { Image } from "./image.mjs" */
/** @import { Artifact, Release } from "./release.mjs" */

const SOURCE = fileURLToPath(new URL("../../docs/deploy/chart", import.meta.url));
/** `name` in Chart.yaml, which Helm makes the last part of the repository. */
const NAME = "holdfast";
const NO_IMAGE = /^image: ""$/m;

/** @param {Release} release @param {Image} image @returns {Artifact} */
export function chartArtifact(release, image) {
  const { version, work } = release;
  const repository = new OciRepository("CHART", work);
  if (posix.basename(repository.name) !== NAME) throw new Error(`CHART_REPOSITORY must end with /${NAME}, the chart's name`);
  if (repository.name === image.repository) throw new Error("CHART_REPOSITORY must differ from IMAGE_REPOSITORY: both use the version as their tag");
  const archive = pack(release, image.reference);
  const name = `chart oci://${repository.name}:${version}`;
  const options = [`--registry-config=${join(work, "helm-auth.json")}`, ...(isLoopback(repository.host) ? ["--plain-http"] : [])];

  /** Compares the files, because the archives that Helm makes of the same files differ in their timestamps. */
  function isPublishedIdentical() {
    const folder = mkdtempSync(join(work, "pulled-"));
    run("helm", ["pull", `oci://${repository.name}`, `--version=${version}`, `--destination=${folder}`, ...options]);
    return fingerprint(join(folder, `${NAME}-${version}.tgz`), work) === fingerprint(archive, work);
  }

  return {
    name,
    skipReason: repository.skipReason ?? (image.skipReason && "its image is skipped"),
    async look() {
      repository.logIn();
      const login = ["registry", "login", repository.host, `--username=${repository.username}`, "--password-stdin"];
      run("helm", [...login, ...options], { input: repository.password });
      if (!repository.digest(version)) return "absent";
      if (!isPublishedIdentical()) throw conflict(name);
      return "identical";
    },
    publish() {
      run("helm", ["push", archive, `oci://${posix.dirname(repository.name)}`, ...options]);
      if (!isPublishedIdentical()) throw new Error(`${name} differs from the chart that was pushed`);
      return "published";
    },
  };
}

/** Returns the archive's path. @param {Release} release @param {string} image */
function pack({ version, work }, image) {
  const chart = join(work, "chart");
  // File by file, because some are links that lead out of the chart.
  for (const path of filesIn(SOURCE)) cpSync(join(SOURCE, path), join(chart, path), { dereference: true });
  const values = readFileSync(join(chart, "values.yaml"), "utf8");
  if (!NO_IMAGE.test(values)) throw new Error('the chart\'s values.yaml lacks the line image: ""');
  writeFileSync(join(chart, "values.yaml"), values.replace(NO_IMAGE, `image: "${image}"`));

  const folder = join(work, "packaged");
  mkdirSync(folder);
  run("helm", ["package", chart, `--version=${version}`, `--app-version=${version}`, `--destination=${folder}`]);
  const archive = join(folder, `${NAME}-${version}.tgz`);
  // The oldest Kubernetes that Chart.yaml accepts.
  const rendered = run("helm", ["template", archive, "--kube-version=1.30.0"]);
  if (!rendered.includes(`image: "${image}"`)) throw new Error(`the packaged chart does not run ${image}`);
  return archive;
}

/** The names and hashes of an archive's files. @param {string} archive @param {string} work */
function fingerprint(archive, work) {
  const folder = mkdtempSync(join(work, "unpacked-"));
  run("tar", ["-xzf", archive, "-C", folder]);
  return JSON.stringify(filesIn(folder).map((path) => [path, digestOf(readFileSync(join(folder, path)))]));
}

/** @param {string} folder */
function filesIn(folder) {
  const paths = readdirSync(folder, { recursive: true, encoding: "utf8" });
  return paths.filter((path) => statSync(join(folder, path)).isFile()).sort();
}
