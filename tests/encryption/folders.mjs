// Keys, recognizable objects, and a data folder's bytes as a thief would find them.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";

import { MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { within } from "../harness/wait.mjs";
import { digest, Wire } from "../s3/harness/wire.mjs";

export const KEY = "--encryption-key-file=disk.key";
export const QUICK = ["--stop-grace-s=0", "--capacity=1G"];
export const BUCKET = "planted-bucket";
export const PLANTED = ["bucket", "inline", "large", "metadata", "multipart", "name", "small", "tail"];

const filled = (word, bytes) => Buffer.alloc(bytes, `planted-${word} `);
export const BODIES = { inline: filled("inline", 101), small: filled("small", 70_001), large: filled("large", MIB + 4099) };
const PARTS = [filled("multipart", 5 * MIB + 7), filled("tail", 1001)];

export const secret = () => randomBytes(32).toString("hex");
export const writeKeys = (scope, ...keys) => writeFileSync(join(scope.folder, "disk.key"), keys.join("\n"));
export const files = (folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)).filter((path) => statSync(path).isFile());
export const fingerprint = (folder) => Object.fromEntries(files(folder).map((path) => [path, digest("sha1", readFileSync(path))]));
export const s3 = (node) => new Wire(node.url, { accessKeyId: "any", secretAccessKey: "any" });

/** The names and bytes of all files. A running node moves files, so a scan that has missed one begins again. */
function contentsOf(folder, scansLeft = 100) {
  try {
    return files(folder).flatMap((path) => [path, readFileSync(path)]);
  } catch (error) {
    if (error.code !== "ENOENT" || scansLeft === 0) throw error;
    return contentsOf(folder, scansLeft - 1);
  }
}

export function readable(folder) {
  const contents = contentsOf(folder);
  return PLANTED.filter((word) => contents.some((bytes) => bytes.includes(`planted-${word}`)));
}

/** Starts an open node with an object of each kind. */
export async function startPlanted(scope, name, ...flags) {
  const node = await Server.start(scope, name, { flags: [...QUICK, ...flags] });
  await plant(node);
  return node;
}

export async function plant(node) {
  await node.cli.run("bucket", "create", BUCKET);
  async function send(method, rest, body) {
    const answer = await s3(node).send(method, `/${BUCKET}/planted-name-${rest}`, { body, headers: { "x-amz-meta-note": "planted-metadata" } });
    assert.equal(answer.outcome, "200", answer.body);
    return answer;
  }
  for (const [name, body] of Object.entries(BODIES)) await send("PUT", name, body);
  await putInParts((method, query, body) => send(method, `joined?${query}`, body), PARTS);
}

/** `send` takes a method, a query and a body, and sends them to the object's path. */
export async function putInParts(send, parts) {
  const upload = `uploadId=${(await send("POST", "uploads")).body.match(/<UploadId>([^<]+)/)[1]}`;
  let list = "";
  for (const [at, part] of parts.entries()) {
    const { etag } = (await send("PUT", `${upload}&partNumber=${at + 1}`, part)).headers;
    list += `<Part><PartNumber>${at + 1}</PartNumber><ETag>${etag}</ETag></Part>`;
  }
  await send("POST", upload, `<CompleteMultipartUpload>${list}</CompleteMultipartUpload>`);
}

export async function assertPlanted(node) {
  for (const [name, body] of Object.entries({ ...BODIES, joined: Buffer.concat(PARTS) })) {
    const get = (headers) => node.object("GET", `${BUCKET}/planted-name-${name}`, { headers });
    assert((await get()).bytes.equals(body), `${name} at ${node.name}`);
    assert((await get({ range: "bytes=-1013" })).bytes.equals(body.subarray(-1013)), `the end of ${name} at ${node.name}`);
  }
}

/** Resolves to the ended program. */
export async function attempt(scope, command, ...args) {
  const program = scope.spawn(args.join(" "), command, args);
  await within(120_000, program.name, program.exited);
  return program;
}

/** Converts a stopped node, whose next start then uses the new folder. */
export async function convert(node, target = `${node.folder}-encrypted`) {
  const { status, stderr } = await attempt(node.scope, binary, "folder", "encrypt", node.folder, target, KEY);
  assert.equal(status, 0, stderr);
  Object.assign(node, { folder: resolve(node.scope.folder, target), flags: [...new Set([...node.flags, KEY])] });
}
