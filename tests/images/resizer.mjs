// A secured node that resizes one picture at a time.

import assert from "node:assert/strict";

import { bearer, BUCKET, SecuredNode } from "../harness/secured-node.mjs";
import { binary } from "../harness/settings.mjs";

export async function startResizer(scope, ...flags) {
  const node = await SecuredNode.start(scope, binary, { more: ["--image-workers=1", "--image-cache=16Mi", ...flags] });
  const get = (key, query, headers = bearer(node.adminKey), method = "GET") =>
    fetch(`${node.url}/o/${BUCKET}/${key}?${new URLSearchParams(query)}`, { headers, method });
  const count = async (metric) => (await node.metrics())(`holdfast_image_cache_${metric}`)[0][1];
  return { node, get, count };
}

export async function bytesOf(response) {
  const bytes = Buffer.from(await response.arrayBuffer());
  assert.equal(response.status, 200, bytes.toString());
  return bytes;
}
