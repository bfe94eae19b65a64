// Data that uses the features of 0.3.0: grants, a folder link, a key with two scopes, a site and a joined upload.
// A sample is the JSON value that says how a node must answer for that data.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { bearer } from "../harness/secured-node.mjs";
import { Server } from "../harness/server.mjs";
import { uploadFiles } from "../harness/upload-files.mjs";
import { digest, Wire } from "../s3/harness/wire.mjs";
import { assertServes, build, pageOf, release, scriptOf } from "../sites/sites.mjs";

/** S3 allows no smaller first part. */
export const TWO_PARTS = [5 << 20, 1_001];

const ARCHIVE = fileURLToPath(new URL("0.3.0.tar.xz", import.meta.url));
const BUCKET = "drive";
const RULES = `[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "create", "replace", "delete", "share", "grant"]
`;
const FOLDER = "users/ann/trip/";
const NOTE = "Ann's note";
/** The tokens of an archived sample must not expire. */
const LASTING = { exp: Date.UTC(2100, 0) / 1_000 };

const json = async (cli, ...args) => JSON.parse(await cli.run(...args, "--json"));
const pathOf = (key) => `/o/${BUCKET}/${key}`;

/**
 * Writes the data, and resolves to its sample. `cli` is an administrator's, `cliWith` makes one for a token file, and `issuer` is
 * registered. `midway` runs before the revocation, the delete and the site's second release.
 */
export async function writeSample({ scope, node, cli, cliWith, issuer, partSizes, midway }) {
  const token = (user) => issuer.token(user, LASTING);
  const ann = cliWith(await cli.file(token("ann")));
  const deploy = (number) => cli.run("site", "deploy", build(scope, release(number)), "www");
  const grantTo = (user) => json(ann, "grant", "create", `${BUCKET}/${FOLDER}`, `--user=${user}`, "--role=viewer");
  const through = (grant, user) => `hfa_${BUCKET}_${grant.id}_${token(user)}`;

  await cli.run("bucket", "create", BUCKET, await cli.file(RULES));
  for (const key of [`${FOLDER}note`, `${FOLDER}deleted`, "users/ann/private"]) await ann.put(`${BUCKET}/${key}`, NOTE);
  const kept = await grantTo("bob");
  const revoked = await grantTo("eve");
  const link = await json(ann, "share", "folder", `${BUCKET}/${FOLDER}`);
  const key = await json(cli, "key", "create", "two-scopes", `--scope=${BUCKET}/films/`, `--scope=read:${BUCKET}/${FOLDER}`);
  const s3Key = { accessKeyId: key.id, secretAccessKey: key.token };
  const joined = await upload(new Wire(node.url, s3Key), `/${BUCKET}/films/joined`, partSizes);
  await deploy(1);
  await midway?.();
  await deploy(2);
  await ann.run("rm", `${BUCKET}/${FOLDER}deleted`);
  await ann.run("grant", "revoke", BUCKET, revoked.id);

  const note = pathOf(`${FOLDER}note`);
  const gets = {
    "the owner": { status: 200, path: note, token: token("ann") },
    "a deleted file": { status: 404, path: pathOf(`${FOLDER}deleted`), token: token("ann") },
    "an anonymous caller": { status: 401, path: note },
    "a grant": { status: 200, path: note, token: through(kept, "bob") },
    "a grant, outside its folder": { status: 403, path: pathOf("users/ann/private"), token: through(kept, "bob") },
    "another user's grant": { status: 403, path: note, token: through(kept, "eve") },
    "a revoked grant": { status: 403, path: note, token: through(revoked, "eve") },
    "a folder link": { status: 200, path: `${new URL(link.url).pathname}note` },
    "a key's second scope": { status: 200, path: note, token: key.token },
    "a key, outside its scopes": { status: 403, path: pathOf("users/ann/private"), token: key.token },
  };
  return { gets, s3Key, joined, grant: kept.id, release: 2 };
}

/** The parts are text, so that a plain folder compresses well. */
async function upload(s3, path, partSizes) {
  async function send(method, query, body) {
    const answer = await s3.send(method, `${path}?${query}`, { body });
    assert.equal(answer.outcome, "200", answer.body);
    return answer;
  }
  const parts = partSizes.map((size, at) => Buffer.alloc(size, `part ${at + 1} `));
  const id = (await send("POST", "uploads")).body.match(/<UploadId>([^<]+)/)[1];
  let list = "";
  for (const [at, part] of parts.entries()) {
    const { etag } = (await send("PUT", `uploadId=${id}&partNumber=${at + 1}`, part)).headers;
    list += `<Part><PartNumber>${at + 1}</PartNumber><ETag>${etag}</ETag></Part>`;
  }
  await send("POST", `uploadId=${id}`, `<CompleteMultipartUpload>${list}</CompleteMultipartUpload>`);
  return { path, etag: (await s3.send("HEAD", path)).headers.etag, sha256: digest("sha256", Buffer.concat(parts)) };
}

/** Unpacks the archive that 0.3.0 wrote. Resolves to the stopped node of its folder `name`, and that folder's sample. */
export async function unpackSample(scope, name) {
  execFileSync("tar", ["-xf", ARCHIVE, "-C", scope.folder]);
  const { secrets, flags, sample } = JSON.parse(readFileSync(join(scope.folder, `${name}.json`), "utf8"));
  return { node: await Server.create(scope, name, { secrets, flags }), sample };
}

/** Whether the node keeps a multipart upload as its parts, rather than as a copy. */
export const hasJoinedUpload = ({ folder }) => uploadFiles(folder).some((path) => path.endsWith(".joined"));

export async function checkSample(sample, node) {
  for (const [description, { status, path, token }] of Object.entries(sample.gets)) {
    const response = await fetch(node.url + path, { headers: bearer(token) });
    const text = await response.text();
    assert.equal(response.status, status, `${description} at ${node.name}: ${response.status} ${text}`);
    if (status === 200) assert.equal(text, NOTE);
  }
  const { path } = sample.joined;
  const { headers, body } = await new Wire(node.url, sample.s3Key).send("GET", path);
  assert.deepEqual({ path, etag: headers.etag, sha256: digest("sha256", body) }, sample.joined);
  await assertServes(node, "/", 200, pageOf(sample.release));
  await assertServes(node, `/${scriptOf(sample.release)}`, 200, `// ${sample.release}`);
}

/** Deploys the site's next release, and replaces the joined upload through `node`. It updates `sample`. */
export async function rewriteSample(sample, { scope, node, cli }) {
  sample.release += 1;
  await cli.run("site", "deploy", build(scope, release(sample.release)), "www", "--endpoints-only");
  const partSizes = TWO_PARTS.map((size) => size + sample.release);
  sample.joined = await upload(new Wire(node.url, sample.s3Key), sample.joined.path, partSizes);
}

/** Revokes the remaining grant, which must be the only one listed. It updates `sample`. */
export async function revokeGrant(sample, cli) {
  const listed = await json(cli, "grant", "list", `${BUCKET}/`);
  assert.deepEqual(listed.map(({ id }) => id), [sample.grant]);
  await cli.run("grant", "revoke", BUCKET, sample.grant);
  sample.gets["a grant"].status = 403;
}
