// Writing and listing versions. A version is named by `{ Bucket, Key, VersionId }`, which most calls take as it is.

import assert from "node:assert/strict";

export async function putVersion(s3, name, Body, input) {
  return versionOf(name, await s3.putObject({ ...name, Body, ...input }));
}

export async function putMarker(s3, name) {
  const output = await s3.deleteObject(name);
  assert.equal(output.DeleteMarker, true);
  return versionOf(name, output);
}

/** The version that a write has answered with. */
export function versionOf({ Bucket, Key }, { VersionId = "null" }) {
  return { Bucket, Key, VersionId };
}

/** The ids under a key or prefix: those of the objects newest first, then those of the markers. */
export async function versionIds(s3, { Bucket, Key }) {
  const { Versions = [], DeleteMarkers = [] } = await s3.listObjectVersions({ Bucket, Prefix: Key });
  return [...Versions, ...DeleteMarkers].map(({ VersionId }) => VersionId);
}

export async function assertVersions(s3, name, versions) {
  assert.deepEqual(await versionIds(s3, name), versions.map(({ VersionId }) => VersionId));
}

export function pathOf({ Bucket, Key, VersionId }) {
  return `/${Bucket}/${Key}?versionId=${VersionId}`;
}
