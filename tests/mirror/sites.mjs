// The sides of a mirror, and the command between them. A side has `s3`, a client, and `config`, its table in the mirror's file.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { cpSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

import { createSecrets } from "../harness/cluster.mjs";
import { freePort } from "../harness/ports.mjs";
import { forEachNumber, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { uploadFiles } from "../harness/upload-files.mjs";
import { until, untilServing, within } from "../harness/wait.mjs";
import { FOLDER, isolateClients } from "../s3/harness/clients.mjs";
import { digest, REGION } from "../s3/harness/wire.mjs";

isolateClients();
const { S3 } = createRequire(FOLDER)("@aws-sdk/client-s3");

export const UNCHANGED = { equal: true, copied: 0, copied_bytes: 0, edited: 0, deleted: 0, held_deletes: 0, kept: 0, skipped_settings: 0, conflicts: 0, failures: 0 };
export const ODD_KEYS = ["a b+c", "100%25", "q?x=1&y#z", "<'\">", " edges ", "é", "e\u0301", "\uff5e", "😺", "d-1", "d/1", "d0"];

function file(scope, text) {
  const path = join(scope.folder, randomUUID());
  writeFileSync(path, text);
  return path;
}

function s3Client(scope, endpoint, credentials) {
  const checksums = { requestChecksumCalculation: "WHEN_REQUIRED", responseChecksumValidation: "WHEN_REQUIRED" };
  const s3 = new S3({ endpoint, credentials, region: REGION, forcePathStyle: true, maxAttempts: 1, ...checksums });
  scope.defer(() => s3.destroy());
  return s3;
}

export function s3Side(scope, endpoint, accessKeyId, secretAccessKey) {
  const s3 = s3Client(scope, endpoint, { accessKeyId, secretAccessKey });
  return { s3, url: endpoint, config: { url: `s3+${endpoint}`, token_file: file(scope, `${accessKeyId}:${secretAccessKey}`) } };
}

/** A secured node whose files from `holdfast init` are in the folder `name`. */
export async function createSite(scope, name) {
  const secrets = await createSecrets(scope, name);
  const site = await Server.create(scope, `${name}-data`, { secrets, flags: ["--stop-grace-s=0"] });
  const createKey = () => site.json("key", "create", name, "--role=admin").then(({ id, token }) => ({ accessKeyId: id, secretAccessKey: token }));
  return Object.assign(site, { s3: s3Client(scope, site.url, createKey), config: { url: site.url, token_file: `${name}/admin.key` } });
}

/** Two sites with one data key. The mirror has only the role `backup` at the first. `executable` may be a released one. */
export async function startSites(scope, executable = binary) {
  const [a, b] = [await createSite(scope, "a"), await createSite(scope, "b")];
  const [first, second] = ["a", "b"].map((name) => readFileSync(join(scope.folder, name, "secrets.toml"), "utf8"));
  writeFileSync(join(scope.folder, "b/secrets.toml"), second.replace(/^data-key.*/m, first.match(/^data-key.*/m)[0]));
  await Promise.all([a.start(executable), b.start(executable)]);
  a.config.token_file = file(scope, await a.cli.run("key", "create", "mirror", "--role=backup"));
  return [a, b];
}

/** Copies the data folder of a stopped site. The returned function restarts the site from that copy, `withNewId` as a new cluster. */
export async function snapshot(site, executable = binary) {
  const copy = `${site.folder}-${randomUUID()}`;
  await site.stop();
  cpSync(site.folder, copy, { recursive: true });
  await site.start(executable);
  return async ({ withNewId = false } = {}) => {
    await site.stop("SIGKILL");
    rmSync(site.folder, { recursive: true });
    renameSync(copy, site.folder);
    if (withNewId) {
      rmSync(join(site.folder, "registry"), { recursive: true });
      writeFileSync(join(site.folder, "accept-stale"), "");
    }
    await site.start(executable);
  };
}

/** Flips a bit in the files of these bodies while the site is stopped, so it does not know of it. */
export async function corrupt(site, bodies) {
  await site.stop();
  for (const body of bodies) {
    const found = uploadFiles(site.folder).map((path) => ({ path, bytes: readFileSync(path) }));
    const { path, bytes } = found.find(({ bytes }) => bytes.includes(body.subarray(0, 32)));
    bytes[500_000] ^= 1;
    writeFileSync(path, bytes, { flag: "r+" });
  }
  await site.start();
}

/** The mirror of a failback between the sites of `startSites`. */
export const reversed = (a, b) => new Mirror(a.scope, b, altered(a, { token_file: "a/admin.key" }));
export const keysOf = async (site, bucket) => (await site.list(bucket)).map(({ key }) => key);
export const anonymousStatus = async (site, name) => (await site.object("GET", name, { token: null })).status;
export const altered = (side, config) => ({ ...side, config: { ...side.config, ...config } });
export const setBucket = (site, bucket, settings) => site.cli.run("bucket", "set", bucket, file(site.scope, settings));
export const fill = (site, prefix, count, body) => forEachNumber(count, (number) => site.put(prefix + number, body ?? `${number}`));

/** A cluster's versions and markers, without the `version` that conditions compare, which is its own. */
export const versions = async (site, bucket) =>
  JSON.parse(await site.cli.run("versions", "list", "-r", `${bucket}/`, "--json"), (name, value) => (name === "version" ? undefined : value));

/** What an S3 client reads of one object, apart from the ETag, time and id. */
export async function content({ s3 }, request) {
  const { Body, ContentType, CacheControl, ContentDisposition, Metadata, TagCount, ...rest } = await s3.getObject(request);
  const md5 = digest("md5", await Body.transformToByteArray());
  const { "holdfast-source": _, ...metadata } = Metadata;
  const tags = TagCount ? (await s3.getObjectTagging(request)).TagSet : [];
  const lock = [rest.ObjectLockMode, rest.ObjectLockRetainUntilDate, rest.ObjectLockLegalHoldStatus === "ON"];
  return { key: request.Key, md5, ContentType, CacheControl, ContentDisposition, metadata, tags, lock };
}

/** What an S3 client reads of a bucket's versions and markers, apart from their ids. */
export async function history(side, Bucket) {
  const { Versions = [], DeleteMarkers = [], IsTruncated } = await side.s3.listObjectVersions({ Bucket });
  assert(!IsTruncated);
  const read = async ({ Key, VersionId, ETag, LastModified, IsLatest }) => [Key, ETag, LastModified, IsLatest, ETag && (await content(side, { Bucket, Key, VersionId }))];
  return Promise.all([...Versions, ...DeleteMarkers].map(read));
}

export class Mirror {
  binary = binary;

  constructor(scope, from, to, ...flags) {
    const table = ({ config }) => Object.entries(config).map(([name, value]) => `${name} = ${JSON.stringify(value)}\n`).join("");
    this.scope = scope;
    this.flags = [`--config=${file(scope, `[from]\n${table(from)}[to]\n${table(to)}`)}`, ...flags];
  }

  spawn(...flags) {
    return this.scope.spawn(["mirror", ...this.flags.slice(1), ...flags].join(" "), this.binary, ["mirror", ...this.flags, ...flags]);
  }

  /** Resolves to the output of a run that must exit with `code`. */
  async exits(code, ...flags) {
    const program = this.spawn(...flags);
    assert.equal(await within(300_000, program.name, program.exited), code, `${program.name}: ${program.status}\n${program.stdout.slice(-1000)}${program.stderr}`);
    return program.stderr + program.stdout;
  }

  /** Resolves to the JSON lines of a run that must exit with `code`. */
  async lines(code, ...flags) {
    const output = await this.exits(code, "--json", ...flags);
    return (output.match(/^\{.*/gm) ?? []).map((line) => JSON.parse(line));
  }

  /** Resolves to the summary of one pass. */
  async pass(code = 0, ...flags) {
    return (await this.lines(code, ...flags)).at(-1);
  }

  async follow(...flags) {
    const address = `127.0.0.1:${await freePort()}`;
    return following(this.spawn("--follow", `--metrics-listen=${address}`, ...flags), address);
  }
}

/** Adds `metric`, `until`, `ended` and `stop` to a mirror that serves its metrics at `address`. */
export async function following(program, address) {
  const url = `http://${address}/metrics`;
  await untilServing(program, url);
  return Object.assign(program, {
    async metric(name, bucket) {
      const labels = bucket === undefined ? "" : `\\{bucket="${bucket}"\\}`;
      const text = await (await fetch(url)).text();
      return Number(text.match(`\nholdfast_mirror_${name}${labels} (.+)`)?.[1]);
    },
    // Less than the two minutes after which a second comparison would hide a change that the watch has missed.
    until: (description, condition) => until(description, () => (program.status === undefined ? condition() : assert.fail(program.stderr)), 90_000),
    ended: () => within(90_000, program.name, program.exited),
    stop() {
      program.kill("SIGTERM");
      return program.ended();
    },
  });
}
