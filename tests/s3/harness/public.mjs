// Bucket policies, and assertions on what a caller without credentials can read.

import assert from "node:assert/strict";

import { Cli } from "../../harness/cli.mjs";
import { binary } from "../../harness/settings.mjs";
import { send } from "./wire.mjs";

export const policyOf = (...Statement) => JSON.stringify({ Version: "2012-10-17", Statement });

export function allow(action, resource, more) {
  return { Effect: "Allow", Principal: "*", Action: `s3:${action}`, Resource: `arn:aws:s3:::${resource}`, ...more };
}

/** Through S3, /o/ and gRPC, each on another node. */
export async function assertPublic(cluster, { Bucket, Key }, text = "meow") {
  const { s3, http, grpc } = await readAnonymously(cluster, `${Bucket}/${Key}`);
  assert.deepEqual([Key, s3.outcome, http.outcome, grpc.status && grpc.stderr], [Key, "200", "200", 0]);
  assert([s3.body, http.body, grpc.stdout].every((body) => body === text), `the bytes of ${Key}`);
}

export async function assertPrivate(cluster, { Bucket, Key }) {
  const { s3, http, grpc } = await readAnonymously(cluster, `${Bucket}/${Key}`);
  assert.deepEqual([Key, s3.outcome, http.outcome, grpc.stdout.length], [Key, "403 AccessDenied", "401", 0]);
  assert.match(grpc.stderr, /unauthenticated/);
}

async function readAnonymously({ scope, urls }, path) {
  return {
    s3: await send("GET", `${urls[1]}/${path}`),
    http: await send("GET", `${urls[2]}/o/${path}`),
    grpc: await new Cli(scope, binary, urls[0], ["--endpoints-only"]).attempt("get", path),
  };
}
