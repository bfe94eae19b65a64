// A promotion beside a mirror that still runs never undoes what that has brought.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { altered, anonymousStatus, Mirror, setBucket, startSites } from "./sites.mjs";

// A promotion sends the source's export twice: to rehearse it, and to import it.
for (const [delayed, moment] of [[1, "its rehearsal"], [2, "its last request"]]) {
  test(`a bucket that became private during ${moment} stays private`, async (t) => {
    const scope = Scope.of(t);
    const [a, b] = await startSites(scope);
    const mirror = new Mirror(scope, a, b);
    await setBucket(a, "docs", "public_read = true");
    await mirror.pass();
    await setBucket(a, "docs", "");
    await a.put("docs/secret", "x");

    let exports = 0;
    let pass;
    const proxy = createServer((client) => {
      const node = connect(Number(new URL(b.url).port), "127.0.0.1").on("error", () => client.destroy());
      node.pipe(client);
      const forward = async () => {
        for await (const chunk of client) {
          if (chunk.includes("public_read") && ++exports >= delayed) {
            pass ??= mirror.pass();
            await pass;
          }
          node.write(chunk);
        }
      };
      const close = () => node.destroy();
      forward().then(close, close);
    }).listen(0, "127.0.0.1");
    await once(proxy, "listening");
    scope.defer(() => void proxy.close());
    const slow = new Mirror(scope, a, altered(b, { url: `http://127.0.0.1:${proxy.address().port}`, endpoints_only: true }));

    assert.match(await slow.exits(4, "--promote"), /has brought later settings/);
    assert.equal((await pass).copied, 1);
    await mirror.exits(0, "--promote");
    assert.equal(await anonymousStatus(b, "docs/secret"), 401);
  });
}
