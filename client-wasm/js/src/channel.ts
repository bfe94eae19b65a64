/** One grpc-web exchange with one node: headers, framing, and telling a node's answer from anything else. No retries. */

import { unless } from "./abort.js";
import { type CoreHandle, isCoreLoaded } from "./core-host.js";
import { isDowngrade } from "./endpoints.js";
import type { Fault } from "./errors.js";
import { CONTENT_TYPE, frame, NotAReplyError, parseReply } from "./grpc-web.js";
import { readFault } from "./messages.js";
import { grpcRefusal, httpRefusal, Refusal } from "./refusal.js";
import { requestIdOf } from "./request-id.js";
import { NoReplyError, type Transport, type TransportReply, type TransportRequest } from "./transport.js";
import type { StoreOptions } from "./types.js";

/** The default `client_max_body_size` of nginx. */
export const REQUEST_BYTES_MAX = 1 << 20;
/** Nodes of this feature level accept the start of a request body in a header. */
const PREFIX_FEATURE_LEVEL = 2;
/** As base64 this fits nginx's default header line of 8 KiB. */
const PREFIX_BYTES_MAX = 6_000;

/** A message for a node. */
export interface Request extends Omit<TransportRequest, "headers" | "body"> {
  /** Such as `holdfast.v1.Objects/Put`; appended to `url`. */
  readonly path: string;
  readonly parts: readonly Uint8Array[];
  /** A stream has none. */
  readonly timeoutMs?: number;
}

/** A node's answer. A message has a request id if, for example, an item of its batch has failed. */
export type Reply = { readonly message: Uint8Array<ArrayBuffer>; readonly requestId: string | undefined } | { readonly fault: Fault };

/** The request id of the response for which {@link Channel.send} rejected with `error`. */
export function requestIdOfRejection(error: unknown): string | undefined {
  return error instanceof Refusal || error instanceof NotAReplyError ? error.requestId : undefined;
}

/** One per store. */
export class Channel {
  readonly #handle: CoreHandle;
  readonly #transport: Transport;
  readonly #headers: StoreOptions["headers"];
  readonly #usesTokens: boolean;
  /** A view without a token must not fall back on the credentials of its store. */
  readonly #isView: boolean;
  readonly #tokenPrefix: string;

  constructor(handle: CoreHandle, transport: Transport, headers: StoreOptions["headers"], usesTokens: boolean, isView = false, tokenPrefix = "") {
    this.#tokenPrefix = tokenPrefix;
    this.#isView = isView;
    this.#handle = handle;
    this.#transport = transport;
    this.#headers = headers;
    this.#usesTokens = usesTokens;
  }

  /** Rejects with a {@link Refusal}, a {@link NotAReplyError}, or the transport's error. */
  async send({ url, path, parts, timeoutMs, ...request }: Request, token?: string): Promise<Reply> {
    // Probes are held back too, so that the core does not take the address for a usable one.
    if (this.#usesTokens && isDowngrade(this.#handle.endpoints, url)) {
      throw new NoReplyError(`tokens are not sent to ${url}, which is not https`, false);
    }
    const { prefix, body } = frame(parts, (bytes) => this.#prefixBytes(bytes));
    const headers = {
      ...(this.#headers && await unless(request.signal, this.#callerHeaders())),
      ...(token !== undefined && { authorization: `Bearer ${this.#tokenPrefix}${token}` }),
      "content-type": CONTENT_TYPE,
      "x-grpc-web": "1",
      // At most 8 digits.
      ...(timeoutMs !== undefined && { "grpc-timeout": `${Math.max(1, Math.min(Math.ceil(timeoutMs), 99_999_999))}m` }),
      ...(prefix !== "" && { "x-holdfast-body-prefix": prefix }),
    };
    const response = await this.#transport.send({ ...request, url: `${url}/${path}`, headers, body });
    const requestId = requestIdOf(response.header);
    try {
      return this.#read(url, response, requestId);
    } catch (error) {
      if (error instanceof Refusal || error instanceof NotAReplyError) {
        error.requestId = requestId;
      }
      throw error;
    }
  }

  #read(url: string, response: TransportReply, requestId: string | undefined): Reply {
    const refusal = httpRefusal(url, response.status);
    if (refusal !== undefined) {
      throw refusal;
    }
    const reply = parseReply(response);
    if (reply.status === 0 && reply.body !== undefined) {
      return { message: reply.body, requestId };
    }
    const fault = readFault(this.#handle, reply.details);
    if (fault === undefined) {
      throw grpcRefusal(url, reply.status, reply.message)
        ?? new NotAReplyError(`gRPC status ${reply.status} without Holdfast's error details: ${reply.message}`);
    }
    return { fault: { ...fault, requestId } };
  }

  #prefixBytes(framedBytes: number): number {
    const excess = framedBytes - REQUEST_BYTES_MAX;
    const fits = excess > 0 && excess <= PREFIX_BYTES_MAX;
    return fits && isCoreLoaded() && this.#handle.use((core) => core.featureLevel()) >= PREFIX_FEATURE_LEVEL ? excess : 0;
  }

  async #callerHeaders(): Promise<Record<string, string>> {
    const given = this.#headers;
    try {
      const headers = [...new Headers(typeof given === "function" ? await given() : given)];
      return Object.fromEntries(headers.filter(([name]) => !this.#isView || name !== "authorization"));
    } catch (cause) {
      // The cause may quote a credential, so it stays out of the message.
      throw new Refusal("invalid", "the Store's headers option threw, or gave an invalid header: see the cause", { cause });
    }
  }
}
