import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { full } from "../harness/settings.mjs";
import { altered, fill, history, Mirror, setBucket, startSites, versions } from "./sites.mjs";

test("a mirror that is killed ever later in its run leaves only the source's versions, and resumes", async (t) => {
  const scope = Scope.of(t);
  const [a, b] = await startSites(scope);
  await setBucket(a, "docs", "versioning = true");
  for (let round = 0; round < 3; round++) await fill(a, "docs/small/", 10, randomBytes(4096));
  await a.cli.run("rm", "-r", "docs/small/");
  // A key's versions cross in order, and the first run that has bytes for one of these has too few for the other two.
  for (let round = 0; round < 3; round++) await a.put("docs/large", randomBytes(3 * MIB));
  const wanted = await history(a, "docs");
  const withoutRank = ([key, etag, time, _isLatest, content]) => JSON.stringify([key, etag, time, content]);

  let program;
  let bytesLeft;
  const link = createServer({ noDelay: true }, (socket) => {
    pipeline(socket, connect({ port: b.port, host: "127.0.0.1", noDelay: true }), socket, () => {});
    socket.on("data", ({ length }) => {
      bytesLeft -= length;
      if (bytesLeft < 0) program.kill("SIGKILL");
    });
  }).listen(0, "127.0.0.1");
  await once(link, "listening");
  t.after(() => link.close());
  const mirror = new Mirror(scope, a, altered(b, { url: `http://127.0.0.1:${link.address().port}`, endpoints_only: true }));

  let partialCopies = 0;
  for (let bytes = 500; program?.status !== 0; bytes *= full ? 1.15 : 2.5) {
    [bytesLeft, program] = [bytes, mirror.spawn()];
    assert([0, "SIGKILL"].includes(await program.exited), program.stderr);
    const copied = (await versions(b, "docs")).length > 0 ? await history(b, "docs") : [];
    for (const version of copied) assert(wanted.map(withoutRank).includes(withoutRank(version)), withoutRank(version));
    if (copied.length > 0 && copied.length < wanted.length) partialCopies++;
  }
  assert(partialCopies > 0);
  assert.deepEqual(await versions(b, "docs"), await versions(a, "docs"));
});
