// A wrong S3 signature is refused without the request's body, whatever service its scope names.

import assert from "node:assert/strict";

import { BUCKET, SecuredNode } from "../browser/harness/secured-node.mjs";
import { within } from "../browser/harness/wait.mjs";
import { Http1Exchange, Http2Exchange } from "./exchanges.mjs";
import { wrongSignature } from "./s3-routes.mjs";

/** Less than the 30 s after which a node that waits for the body gives up, and answers too. */
const ANSWER_MS_MAX = 20_000;
const BODY_BYTES = 4_000;

export const scenarios = {
  async "sts-scope"({ scope, binary }) {
    const node = await SecuredNode.start(scope, binary);
    const session = node.session();
    scope.defer(() => session.destroy());
    const headers = wrongSignature(await node.createKey(), "sts");
    const routes = [
      { method: "PUT", path: `/${BUCKET}/key`, headers },
      { method: "POST", path: "/", headers },
    ];
    const exchanges = routes.flatMap((route) => [
      [`${route.method} over HTTP/2`, new Http2Exchange(session, route, BODY_BYTES)],
      [`${route.method} over HTTP/1.1`, new Http1Exchange(node, route, BODY_BYTES)],
      // The first response must be the refusal, not 100 Continue.
      [`${route.method} with Expect`, new Http1Exchange(node, { ...route, headers: { ...headers, expect: "100-continue" } }, BODY_BYTES)],
    ]);
    const outcomes = exchanges.map(async ([name, exchange]) => {
      await within(ANSWER_MS_MAX, name, exchange.answered).catch(() => undefined);
      exchange.abort();
      return `${name}: ${exchange.status ?? "no response"}`;
    });
    const notRefused = (await Promise.all(outcomes)).filter((outcome) => !/: (400|403|501)$/.test(outcome));
    assert.deepEqual(notRefused, []);
  },
};
