// A certificate authority that refuses, takes its time, or asks for a pause. The CA is pebble, behind a proxy that edits
// its answers: pebble has no rate limits and does not look at CAA records.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, request } from "node:https";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";
import { describe, test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";

const problem = (kind, detail) => ({ type: `urn:ietf:params:acme:error:${kind}`, detail });

function ask(url, options, body) {
  return new Promise((resolve, reject) => request(url, options, resolve).on("error", reject).end(body));
}

/** Starts a node that orders a certificate. `edit(path, answer)` may change the `status`, `headers` and `json` of an answer. */
async function startWithCa(t, edit) {
  const scope = Scope.of(t);
  await createSecrets(scope);
  const [ca, cert, key] = ["ca", "cert", "key"].map((name) => readFileSync(join(scope.folder, `keys/${name}.pem`)));
  const [server, port] = [await Server.create(scope, "node"), await freePort()];
  const pebble = { listenAddress: `127.0.0.1:${port}`, certificate: "keys/cert.pem", privateKey: "keys/key.pem", tlsPort: server.port };
  writeFileSync(join(scope.folder, "pebble.json"), JSON.stringify({ pebble }));
  const program = scope.spawn("pebble", "env", ["PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "pebble", "-config", "pebble.json"]);
  await until("pebble listens", () => ask(`https://127.0.0.1:${port}/dir`, { ca }).then(text, () => assert.equal(program.status, undefined)));

  const proxy = createServer({ cert, key }, async (incoming, outgoing) => {
    const { method, headers, url } = incoming;
    const response = await ask(`https://127.0.0.1:${port}${url}`, { ca, method, headers }, await buffer(incoming));
    const [body, { "content-length": _, ...kept }] = [await text(response), response.headers];
    const answer = { status: response.statusCode, headers: kept, json: body.startsWith("{") ? JSON.parse(body) : undefined };
    edit(url, answer);
    outgoing.writeHead(answer.status, answer.headers).end(answer.json ? JSON.stringify(answer.json) : body);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => proxy.close().closeAllConnections());
  server.spawn(binary, "--acme-domain=localhost", `--acme-directory=https://127.0.0.1:${proxy.address().port}/dir`, "--outbound-ca=keys/ca.pem");
  return { server, outcome: await server.untilLogged(({ message }) => message.startsWith("ACME: ")) };
}

describe("ACME", { concurrency: true }, () => {
  test("a refusal is logged with the CA's reason", async (t) => {
    let isAsked = false;
    const { outcome } = await startWithCa(t, (path, { json }) => {
      isAsked ||= path.startsWith("/chalZ/");
      if (!isAsked || !/^\/(my-order|authZ)\//.test(path)) return;
      json.status = "invalid";
      for (const challenge of json.challenges ?? []) challenge.error = problem("caa", "CAA record for localhost prevents issuance");
    });
    assert.match(outcome.error, /CAA record for localhost prevents issuance/);
    assert.doesNotMatch(outcome.error, /443/);
  });

  test("a validation of 10 s succeeds, and the expiry becomes a metric", async (t) => {
    let validAt;
    const { server, outcome } = await startWithCa(t, (path, { json }) => {
      if (path.startsWith("/chalZ/")) validAt = Date.now() + 10_000;
      if (path.startsWith("/my-order/") && Date.now() < validAt) json.status = "pending";
    });
    assert.match(outcome.message, /a new certificate/, outcome.error);
    // Pebble draws a new root for each start.
    const response = await ask(`https://localhost:${server.port}/metrics`, { rejectUnauthorized: false, family: 4 });
    const expiry = Date.parse(response.socket.getPeerCertificate().valid_to) / 1000;
    assert.match(await text(response), new RegExp(`^holdfast_certificate_expiry_timestamp_seconds ${expiry}$`, "m"));
  });

  test("an account that the CA has forgotten is replaced", async (t) => {
    let accounts = 0;
    const { outcome } = await startWithCa(t, (path, answer) => {
      if (path === "/sign-me-up") accounts++;
      if (path !== "/order-plz" || accounts > 1) return;
      Object.assign(answer, { status: 400, json: problem("accountDoesNotExist", "no such account") });
      answer.headers["content-type"] = "application/problem+json";
    });
    assert.match(outcome.message, /a new certificate/, outcome.error);
    assert.equal(accounts, 2);
  });

  test("Retry-After is honoured", async (t) => {
    const { outcome } = await startWithCa(t, (path, answer) => {
      if (path !== "/order-plz") return;
      Object.assign(answer, { status: 429, json: problem("rateLimited", "too many certificates") });
      Object.assign(answer.headers, { "retry-after": "7200", "content-type": "application/problem+json" });
    });
    assert.match(outcome.error, /too many certificates/);
    assert.equal(outcome.retry_s, 7200);
  });
});
