// Writing objects in parts, and assertions on objects and responses.

import assert from "node:assert/strict";

import { digest } from "./wire.mjs";

export const MIB = 1 << 20;

/** Checks the outcome of a request from wire.mjs, and returns its response. */
export async function answers(request, outcome) {
  const response = await request;
  assert.equal(response.outcome, outcome, `expected ${outcome}, got ${response.outcome}: ${response.body.slice(0, 400)}`);
  return response;
}

export async function assertBytes(s3, { Bucket, Key, VersionId }, bytes) {
  const object = await s3.getObject({ Bucket, Key, VersionId });
  assert.equal(digest("sha256", await object.Body.transformToByteArray()), digest("sha256", bytes), `the bytes of ${Key}`);
  return object;
}

export function assertAbsent(s3, { Bucket, Key }) {
  return assert.rejects(s3.headObject({ Bucket, Key }), { name: "NotFound" });
}

/** Starts a multipart upload with these parts. Resolves to the input that completes it. */
export async function uploadParts(s3, name, bodies) {
  const { UploadId } = await s3.createMultipartUpload(name);
  const upload = { ...name, UploadId, MultipartUpload: { Parts: [] } };
  for (const [index, body] of bodies.entries()) await addPart(s3, upload, index + 1, body);
  return upload;
}

export async function addPart(s3, upload, PartNumber, Body) {
  const { ETag } = await s3.uploadPart({ ...upload, PartNumber, Body });
  const others = upload.MultipartUpload.Parts.filter((part) => part.PartNumber !== PartNumber);
  upload.MultipartUpload.Parts = [...others, { PartNumber, ETag }].sort((a, b) => a.PartNumber - b.PartNumber);
}

export function multipartEtag(bodies) {
  return `"${digest("md5", Buffer.concat(bodies.map((body) => digest("md5", body, "buffer"))))}-${bodies.length}"`;
}
