// multer-s3 and s3cmd, given only an address and credentials.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";

import multer from "multer";
import multerS3 from "multer-s3";

import { PYTHON_PACKAGES } from "./harness/clients.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { answers, MIB } from "./harness/objects.mjs";
import { assertPrivate, assertPublic } from "./harness/public.mjs";
import { postForm, send } from "./harness/wire.mjs";

test("apps", async (t) => {
  const cluster = await Cluster.start(t);
  await t.test("multer-s3 uploads public files, whole and in parts", async (t) => {
    const bucket = await cluster.setBucket("multer", "public_read = true");
    // As for MinIO: otherwise lib-storage puts the bucket in front of the IP address in `location`.
    const s3 = cluster.sdk(0, { forcePathStyle: true });
    const upload = multer({ storage: multerS3({ s3, bucket, acl: "public-read" }) }).single("file");
    const app = createServer((request, response) =>
      upload(request, response, (error) => response.writeHead(error ? 500 : 200).end(error?.stack ?? request.file.location)),
    );
    t.after(() => app.close());
    await once(app.listen(0, "127.0.0.1"), "listening");
    for (const text of ["meow", "x".repeat(6 * MIB)]) {
      const { body: location } = await answers(postForm({ url: `http://127.0.0.1:${app.address().port}`, fields: {} }, text), "200");
      assert(location.startsWith(`${cluster.urls[0]}/`), location);
      assert((await send("GET", location)).body === text, `the bytes at ${location}`);
    }
  });

  await t.test("s3cmd uploads, moves, signs and publishes", async () => {
    const [{ address }, { accessKeyId, secretAccessKey }] = [cluster.nodes[0], cluster.admin];
    const settings = { host_base: address, host_bucket: address, use_https: false, access_key: accessKeyId, secret_key: secretAccessKey };
    const config = await cluster.cli.file(["[default]", ...Object.entries(settings).map((pair) => pair.join(" = "))].join("\n"));
    const s3cmd = async (...args) => (await cluster.run("python3", join(PYTHON_PACKAGES, "bin/s3cmd"), "-c", config, ...args)).stdout;
    const [name, uri] = [{ Bucket: "s3cmd", Key: "cat" }, "s3://s3cmd/cat"];
    await s3cmd("mb", "--acl-public", "s3://s3cmd");
    await s3cmd("put", await cluster.cli.file("meow"), "s3://s3cmd/a b+c");
    await s3cmd("mv", "s3://s3cmd/a b+c", uri);
    await assertPrivate(cluster, name);
    const url = (await s3cmd("signurl", uri, "+3600")).trim();
    assert(url.startsWith(`${cluster.urls[0]}/s3cmd/cat?AWSAccessKeyId=`), url);
    assert.equal((await send("GET", url)).body, "meow");
    await s3cmd("setacl", "--acl-public", uri);
    await assertPublic(cluster, name);
    assert.match(await s3cmd("info", uri), /\*anon\*: READ/);
    await s3cmd("rb", "--recursive", "s3://s3cmd");
  });
});
