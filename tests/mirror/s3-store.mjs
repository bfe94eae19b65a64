// The cases that every S3 store passes, as a source and as a target.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { buffer } from "node:stream/consumers";

import { forEachNumber, MIB } from "../harness/server.mjs";
import { altered, content, Mirror, ODD_KEYS, UNCHANGED } from "./sites.mjs";

/** `moreKeys` are those that only this store accepts. */
export async function mirrorsBothWays(t, store, site, moreKeys = []) {
  const { scope } = site;
  const create = (...buckets) => Promise.all(buckets.map((Bucket) => store.s3.createBucket({ Bucket })));
  /** Copies a bucket in, and then out into a second one. Each direction also follows `change` at its source. */
  const assertCopied = async (bucket, through, change) => {
    for (const [from, to, target] of [[through, site, bucket], [site, through, `${bucket}-out`]]) {
      const mirror = new Mirror(scope, from, to, `--bucket=${bucket}=${target}`);
      await mirror.pass();
      assert.deepEqual(await mirror.pass(), UNCHANGED);
      await change?.(from);
      await mirror.pass();
      await mirror.exits(0, "--promote");
      assert.deepEqual(await contents(to, target), await contents(from, bucket));
      if (to === site) assert.deepEqual(await list(site, bucket), await list(store, bucket));
    }
  };
  const put = (Bucket, Key, Body = Key, more = {}) => store.s3.putObject({ Bucket, Key, Body, ContentType: "text/plain", ...more });

  await t.test("odd keys, headers and multipart objects go in and out, and changes follow", async () => {
    await create("odd", "odd-out");
    for (const key of [...ODD_KEYS, ...moreKeys]) await put("odd", key);
    await put("odd", "folder/", Buffer.alloc(0));
    await put("odd", "typed", "x", { CacheControl: "no-store", ContentDisposition: 'attachment; filename="a b"', Metadata: { by: "ann" } });
    await putParts(store, { Bucket: "odd", Key: "uneven" }, [5 * MIB, 12 * MIB, 1]);
    const doomed = ["old 1+", "old 2%"];
    for (const key of doomed) await put("odd", key);
    await assertCopied("odd", store, async ({ s3 }) => {
      await s3.deleteObject({ Bucket: "odd", Key: doomed.pop() });
      await s3.putObject({ Bucket: "odd", Key: "é", Body: randomBytes(2) });
      await s3.putObject({ Bucket: "odd", Key: "😺", Body: "😺", Metadata: { left: `${doomed.length}` } });
    });
  });

  await t.test("throttling, resets and corrupted bodies do not reach the copy", async () => {
    await create("faults", "faults-out");
    const faults = ["throttle", "reset", "corrupt"];
    for (const fault of faults) await put("faults", fault);
    await putParts(store, { Bucket: "faults", Key: "corrupt-parts" }, [2 * MIB]);
    const pending = new Set([...faults, "corrupt-parts"].flatMap((key) => [`GET ${key}`, `PUT ${key}`]));
    const ofListings = ["throttle", "reset"];
    const proxy = await startProxy(scope, store, (method, key, query) => {
      if (/versions|list-type/.test(query)) return ofListings.pop();
      return !/tagging|retention|legal-hold/.test(query) && pending.delete(`${method} ${key}`) && key.split("-")[0];
    });
    await assertCopied("faults", proxy);
    assert.deepEqual([...pending, ...ofListings], []);
  });

  await t.test("a listing that omits keys deletes nothing, and a body that stays corrupt is not stored", async () => {
    await create("broken");
    for (const key of ["a", "b"]) await put("broken", key);
    let choose = () => undefined;
    const mirror = new Mirror(scope, await startProxy(scope, store, (...args) => choose(...args)), site, "--bucket=broken");
    await mirror.pass();
    const before = await site.list("broken");
    const pending = ["omit"];
    choose = (_method, _key, query) => /versions|list-type/.test(query) && !/max-keys=1\b/.test(query) && pending.pop();
    assert.deepEqual([await mirror.pass(), pending], [UNCHANGED, []]);
    await put("broken", "a", "changed");
    choose = (method, key, query) => method === "GET" && key === "a" && !/tagging/.test(query) && "corrupt";
    assert.match(await mirror.exits(1), /broken\/a/);
    assert.deepEqual(await site.list("broken"), before);
  });

  await t.test("a target with other objects is refused", async () => {
    await create("taken");
    await put("taken", "theirs");
    await site.put("taken/ours", "x");
    assert.match(await new Mirror(scope, site, store, "--bucket=taken").exits(4), /theirs/);
    assert.match(await new Mirror(scope, store, site, "--bucket=taken").exits(4), /ours/);
    for (const [side, key] of [[store, "theirs"], [site, "ours"]]) assert.deepEqual((await list(side, "taken")).map(({ Key }) => Key), [key]);
  });

  await t.test("listings of over 1,000 keys are paged", async () => {
    await create("many", "many-out");
    await forEachNumber(1005, (number) => put("many", `a b+%&é${number}`));
    for (const mirror of [new Mirror(scope, store, site, "--bucket=many"), new Mirror(scope, site, store, "--bucket=many=many-out")]) {
      assert.equal((await mirror.pass()).copied, 1005);
      await mirror.exits(0, "--promote");
    }
    const etags = async (bucket) => (await list(store, bucket)).filter(({ Key }) => !Key.startsWith(".holdfast-mirror")).map(({ Key, ETag }) => Key + ETag);
    assert.deepEqual(await etags("many-out"), await etags("many"));
  });
}

/** Garage may list a key just after its deletion, so only readable objects count. */
async function contents(side, Bucket) {
  const read = ({ Key }) => content(side, { Bucket, Key }).catch((error) => assert.equal(error.name, "NoSuchKey", error));
  return (await Promise.all((await list(side, Bucket)).map(read))).filter(Boolean);
}

/** Holdfast lists unversioned objects with whole seconds. */
async function list({ s3 }, Bucket, ContinuationToken) {
  const { Contents = [], NextContinuationToken: next } = await s3.listObjectsV2({ Bucket, ContinuationToken });
  const objects = Contents.map(({ Key, ETag, LastModified }) => ({ Key, ETag, second: Math.floor(LastModified / 1000) }));
  return objects.concat(next ? await list({ s3 }, Bucket, next) : []).sort((a, b) => (a.Key < b.Key ? -1 : 1));
}

async function putParts({ s3 }, object, sizes) {
  const { UploadId } = await s3.createMultipartUpload({ ...object, ContentType: "video/mp4" });
  const upload = async (size, at) => ({ PartNumber: at + 1, ETag: (await s3.uploadPart({ ...object, UploadId, PartNumber: at + 1, Body: randomBytes(size) })).ETag });
  await s3.completeMultipartUpload({ ...object, UploadId, MultipartUpload: { Parts: await Promise.all(sizes.map(upload)) } });
}

/**
 * `store` behind a proxy. `choose(method, key, query, incoming)` may delay each request, and name a fault for it. If it answers a
 * function instead, the store's answer waits for that.
 */
export async function startProxy(scope, store, choose) {
  const forward = async (incoming, outgoing) => {
    const { method, url: path, headers } = incoming;
    const [, key, query] = path.match(/^\/[^/?]*\/?([^?]*)(.*)/);
    const sent = await buffer(incoming);
    const fault = await choose(method, key, query, incoming);
    if (fault === "drop") return outgoing.destroy();
    if (fault === "unsupported") return outgoing.writeHead(501).end("<Error><Code>NotImplemented</Code></Error>");
    if (fault === "blocked") return outgoing.writeHead(404).end("<html><body>Not Found</body></html>");
    if (fault === "page") return outgoing.end("<html><body>Sign in</body></html>");
    if (fault === "foreign") return outgoing.writeHead(405).end("<Error><Code>MethodNotAllowed</Code></Error>");
    if (fault === "throttle") return outgoing.writeHead(503).end("<Error><Code>SlowDown</Code></Error>");
    if (fault === "corrupt" && method === "PUT") sent[0] ^= 1;
    const [answer] = await once(request(store.url, { method, path, headers }).end(sent), "response");
    let body = await buffer(answer);
    if (typeof fault === "function") await fault();
    if (fault === "fronted") answer.headers.server = "nginx";
    if (fault === "corrupt" && method === "GET") body[0] ^= 1;
    if (fault === "omit") body = body.toString().replace(/<(Version|Contents)>.*?<\/\1>/s, (entry) => " ".repeat(entry.length));
    outgoing.writeHead(answer.statusCode, answer.headers);
    if (fault !== "reset") outgoing.end(body);
    else if (body.length === 0) incoming.socket.resetAndDestroy();
    else outgoing.write(body.subarray(0, body.length >> 1), () => incoming.socket.resetAndDestroy());
  };
  const server = createServer((incoming, outgoing) => forward(incoming, outgoing).catch(() => outgoing.destroy())).listen(0, "127.0.0.1");
  await once(server, "listening");
  scope.defer(() => server.close().closeAllConnections());
  return altered(store, { url: `s3+http://127.0.0.1:${server.address().port}` });
}
