// The file of a replaced or purged body stays as long as it is being read, and no longer.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { get } from "node:http";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Link } from "../harness/link.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { uploadFiles } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";

const untilFiles = ({ folder }, count) => until(`${count} files are left`, () => uploadFiles(folder).length === count);

describe("old files", { concurrency: true }, () => {
  test("a download at 50 KiB/s outlasts the replacement of its object", async (t) => {
    const [server, body, pieces] = [await Server.start(Scope.of(t), "node"), randomBytes(24 * MIB), []];
    await server.put("b/film", body);
    const [response] = await once(get(`${server.url}/o/b/film`, { agent: false }), "response");
    await server.put("b/film", "replaced");
    // The rest is read at full speed. It is there so that socket buffers cannot hold the whole body.
    let slowBytes = 6 * MIB;
    for await (const piece of response) {
      pieces.push(piece);
      slowBytes -= piece.length;
      if (slowBytes > 0) await sleep((1000 * piece.length) / (50 << 10));
    }
    assert(body.equals(Buffer.concat(pieces)));
    await untilFiles(server, 0);
  });

  for (const [client, kibPerSecond, isReplaced] of [["npm", 50, true], ["CLI", 50, true], ["CLI", 10, false]]) {
    test(`the ${client} client downloads at ${kibPerSecond} KiB/s${isReplaced ? " while its object is replaced" : ""}`, async (t) => {
      const [server, body] = [await Server.start(Scope.of(t), "node"), randomBytes((isReplaced ? 8 : 2) * MIB)];
      const link = await Link.open(server.scope, server.port);
      link.down.bitsPerSecond = 8 * (kibPerSecond << 10);
      await server.put("b/film", body);
      const store = new Store({ bucket: "b", endpoints: link.url, endpointsOnly: true });
      server.scope.defer(() => store.close());
      const downloaded =
        client === "npm"
          ? store.get("film").then((response) => response.arrayBuffer())
          : promisify(execFile)(binary, ["get", "b/film", "--endpoints-only", `--endpoint=${link.url}`], { encoding: null, maxBuffer: 9 * MIB }).then(({ stdout }) => stdout);
      await until("the download has begun", () => link.down.bytes > 100_000);
      if (isReplaced) await server.put("b/film", "replaced");
      assert(body.equals(Buffer.from(await downloaded)));
    });
  }

  for (const signal of ["SIGTERM", "SIGKILL"]) {
    test(`purged versions are freed after ${signal} and a restart`, async (t) => {
      const [server, body] = [await Server.start(Scope.of(t), "node", { flags: ["--stop-grace-s=0"] }), randomBytes(2 * MIB)];
      const { cli } = server;
      await cli.run("bucket", "set", "b", await cli.file("versioning = true"));
      for (const key of ["old", "old", "all", "all", "newest", "newest"]) await server.put(`b/${key}`, body);
      // The node stores its list of unfinished uploads every 5 s.
      await sleep(10_000);
      await cli.run("versions", "purge", "b/old", "--old");
      await cli.run("versions", "purge", "b/all", "--all");
      await cli.run("versions", "purge", "b/newest", (await server.json("versions", "list", "b/newest"))[0].version_id);
      await server.stop(signal);
      await server.start();
      await untilFiles(server, 2).finally(() => assert.equal(uploadFiles(server.folder).length, 2));
      for (const key of ["old", "newest"]) assert(body.equals((await server.object("GET", `b/${key}`)).bytes));
    });
  }
});
