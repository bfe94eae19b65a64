// A wrong S3 signature is refused without the request's body, whatever service its scope names.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { BUCKET, SecuredNode } from "../harness/secured-node.mjs";
import { binary } from "../harness/settings.mjs";
import { begin } from "../s3/harness/wire.mjs";
import { wrongSignature } from "./s3-routes.mjs";

// The body is never sent, so a node that waits for it answers with another code.
const CODE = "AuthorizationHeaderMalformed";

test("a signature in the scope sts", async (t) => {
  const node = await SecuredNode.start(Scope.of(t), binary);
  const headers = { ...wrongSignature(await node.createKey(), "sts"), "content-length": 4_000 };

  for (const [method, path] of [["PUT", `/${BUCKET}/key`], ["POST", "/"]]) {
    await t.test(`${method} over HTTP/2`, async (t) => {
      const session = node.session();
      t.after(() => session.destroy());
      const [body] = await once(session.request({ ":method": method, ":path": path, ...headers }), "data");
      assert.match(`${body}`, new RegExp(CODE));
    });

    for (const [name, more] of [["over HTTP/1.1", {}], ["with Expect", { expect: "100-continue" }]]) {
      await t.test(`${method} ${name}`, async (t) => {
        const { outgoing, answer } = begin(method, node.url + path, { ...headers, ...more });
        t.after(() => outgoing.destroy());
        outgoing.on("continue", () => outgoing.destroy(new Error("the node asked for the body"))).flushHeaders();
        assert.equal((await answer).outcome, `400 ${CODE}`);
      });
    }
  }
});
