// The image: one index over the amd64 and arm64 archives of `xtask/image`. The same archives always give the same digest.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { digestOf, OciRepository } from "./oci-repository.mjs";
import { conflict, run } from "./release.mjs";

/** @import { Artifact, Release } from "./release.mjs" */

/** @typedef {{ mediaType: string, digest: string, size: number, annotations?: Record<string, string> }} Descriptor */
/** @typedef {Artifact & { repository: string, reference: string }} Image */

const TARGETS = { amd64: "x86_64-unknown-linux-gnu", arm64: "aarch64-unknown-linux-gnu" };
const INDEX = "application/vnd.oci.image.index.v1+json";

/** @param {Release} release @returns {Image} */
export function imageArtifact(release) {
  const repository = new OciRepository("IMAGE", release.work);
  const layout = join(release.work, "image");
  const digest = mergeArchives(release, layout);
  const name = `image ${repository.name}:${release.version}`;
  return {
    name,
    repository: repository.name,
    reference: `${repository.name}:${release.version}@${digest}`,
    skipReason: repository.skipReason,
    async look() {
      repository.logIn();
      const published = repository.digest(release.version);
      if (published && published !== digest) throw conflict(name);
      return published ? "identical" : "absent";
    },
    publish() {
      repository.push(layout, release.version);
      const published = repository.digest(release.version);
      if (published !== digest) throw new Error(`${name} has the digest ${published} after the push, not ${digest}`);
      return "published";
    },
  };
}

/** Writes an OCI layout whose only entry is the index, and returns its digest. @param {Release} release @param {string} layout */
function mergeArchives(release, layout) {
  mkdirSync(layout);
  const manifests = Object.entries(TARGETS).map(([architecture, target]) => unpack(release, { architecture, target, layout }));
  const index = Buffer.from(JSON.stringify({ schemaVersion: 2, mediaType: INDEX, manifests }));
  const descriptor = { mediaType: INDEX, digest: digestOf(index), size: index.length };
  writeFileSync(blobPath(layout, descriptor), index);
  writeFileSync(join(layout, "index.json"), JSON.stringify({ schemaVersion: 2, manifests: [descriptor] }));
  return descriptor.digest;
}

/**
 * Adds an archive's blobs to the layout, and returns its image's entry for the index.
 * @param {Release} release @param {{ architecture: string, target: string, layout: string }} options
 */
function unpack({ packages, version }, { architecture, target, layout }) {
  const fileName = `holdfast-${version}-${target}.oci.tar`;
  if (!existsSync(join(packages, fileName))) throw new Error(`${packages} lacks ${fileName}`);
  run("tar", ["-xf", join(packages, fileName), "-C", layout, "oci-layout", "index.json", "blobs"]);

  // The archive also holds the variant that runs as root.
  const tag = `localhost/holdfast:${version}`;
  /** @type {Descriptor[]} */
  const images = readJson(join(layout, "index.json")).manifests;
  const image = images.find(({ annotations }) => annotations?.["org.opencontainers.image.ref.name"] === tag);
  if (!image) throw new Error(`${fileName} lacks the image ${tag}`);

  const config = readJson(blobPath(layout, readJson(blobPath(layout, image)).config));
  const platform = `${config.os}/${config.architecture}`;
  if (platform !== `linux/${architecture}`) throw new Error(`${fileName} is for ${platform}, not linux/${architecture}`);
  return { mediaType: image.mediaType, digest: image.digest, size: image.size, platform: { architecture, os: "linux" } };
}

/** @param {string} layout @param {Descriptor} descriptor */
function blobPath(layout, { digest }) {
  return join(layout, "blobs", digest.replace(":", "/"));
}

/** @param {string} file */
function readJson(file) {
  return JSON.parse(readFileSync(file, "utf8"));
}
