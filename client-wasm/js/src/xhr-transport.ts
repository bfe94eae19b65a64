/** Requests by XMLHttpRequest: in windows and their workers, and the only way to see how much was sent. */

import { isGrpcWeb } from "./grpc-web.js";
import { NoReplyError, type Transport, type TransportReply, type TransportRequest } from "./transport.js";

/** Carries requests by XMLHttpRequest. */
export class XhrTransport implements Transport {
  send(request: TransportRequest): Promise<TransportReply> {
    const { url, headers, body, signal, onUpload, onReply } = request;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const xhr = new XMLHttpRequest();
      const abort = (): void => xhr.abort();
      // A browser does not say why a request failed, so it may have arrived.
      const fail = (): void => reject(new NoReplyError("no response", true));
      xhr.open("POST", url);
      xhr.responseType = "arraybuffer";
      for (const [name, value] of Object.entries(headers)) {
        xhr.setRequestHeader(name, value);
      }
      if (onUpload !== undefined) {
        xhr.upload.onprogress = (event) => onUpload(event.loaded);
      }
      if (onReply !== undefined) {
        xhr.onprogress = () => isGrpcWeb(xhr.getResponseHeader("content-type")) && onReply();
      }
      xhr.onload = () => {
        const reply: unknown = xhr.response;
        const bytes = reply instanceof ArrayBuffer ? new Uint8Array(reply) : new Uint8Array();
        // Chromium logs an error for each header that is asked for but not exposed.
        const exposed = `\n${xhr.getAllResponseHeaders().toLowerCase()}`;
        resolve({ status: xhr.status, header: (name) => (exposed.includes(`\n${name}:`) ? xhr.getResponseHeader(name) : null), body: bytes });
      };
      xhr.onerror = fail;
      xhr.ontimeout = fail;
      xhr.onabort = () => reject(signal.reason);
      xhr.onloadend = () => signal.removeEventListener("abort", abort);
      signal.addEventListener("abort", abort);
      xhr.send(body);
    });
  }
}
