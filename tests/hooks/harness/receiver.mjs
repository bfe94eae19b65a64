// An HTTP server on loopback that records webhook requests, and answers as its test says.

import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createSecureServer } from "node:https";
import { text } from "node:stream/consumers";

export const accept = (response) => response.writeHead(204).end();
export const answerWith = (status, body, headers) => (response) => response.writeHead(status, headers).end(body);
export const hang = () => {};

export class Receiver {
  /** Each has `method`, `path`, `headers`, `body`, `arrivedMs` by `performance.now()`, and `isAccepted`. */
  requests = [];
  /** Called with the response and the recorded request. */
  answer = accept;
  #server;

  /** It lasts as long as `scope`. `tls` has a `cert` and a `key`. */
  static async start(scope, tls) {
    const receiver = new Receiver();
    const server = tls ? createSecureServer(tls) : createServer();
    receiver.#server = server.on("request", (request, response) => receiver.#record(request, response));
    await once(server.listen(0, "127.0.0.1"), "listening");
    scope.defer(() => server.close().closeAllConnections());
    receiver.address = `127.0.0.1:${server.address().port}`;
    receiver.url = `${tls ? "https" : "http"}://${receiver.address}/events`;
    return receiver;
  }

  /** The accepted events in order of arrival, without duplicates. */
  get events() {
    const accepted = this.requests.filter(({ isAccepted }) => isAccepted);
    return [...new Map(accepted.map(({ headers, body }) => [headers["webhook-id"], body])).values()].map((body) => JSON.parse(body));
  }

  /** Drops hanging requests, and accepts from now on. */
  recover() {
    this.answer = accept;
    this.#server.closeAllConnections();
  }

  async #record(request, response) {
    // A killed node leaves a request unfinished.
    const body = await text(request).catch(() => undefined);
    if (body === undefined) return;
    const recorded = { method: request.method, path: request.url, headers: request.headers, body, arrivedMs: performance.now() };
    this.requests.push(recorded);
    this.answer(response, recorded);
    recorded.isAccepted = response.headersSent && response.statusCode < 300;
  }
}
