// A webhook receiver on loopback, whose answer a test sets.

import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

/** @typedef {{ event: import("../../js/dist/admin.js").HookEvent, isSignedWith(secret: string): boolean }} Accepted */

/** @param {import("node:test").TestContext} t */
export async function startReceiver(t) {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const receiver = {
    url: `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}/hook`,
    /** @type {{ status: number, body?: string, headers?: Record<string, string> }} */
    answer: { status: 200 },
    /** The requests that were answered with 200. @type {Accepted[]} */
    accepted: [],
  };
  server.on("request", async (request, response) => {
    // A node may be killed in mid-request.
    const body = await text(request).catch(() => undefined);
    if (body === undefined) return;
    const { answer } = receiver;
    if (answer.status === 200) receiver.accepted.push({ event: JSON.parse(body), isSignedWith: (secret) => isSigned(request.headers, body, secret) });
    response.writeHead(answer.status, answer.headers).end(answer.body);
  });
  return receiver;
}

/** @param {import("node:http").IncomingHttpHeaders} headers @param {string} body @param {string} secret */
function isSigned(headers, body, secret) {
  const mac = createHmac("sha256", Buffer.from(secret.slice("whsec_".length), "base64"));
  mac.update(`${headers["webhook-id"]}.${headers["webhook-timestamp"]}.${body}`);
  return String(headers["webhook-signature"]).split(" ").includes(`v1,${mac.digest("base64")}`);
}
