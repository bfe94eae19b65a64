/** Sends a call to one node after another until one answers. Admin calls are rare, so there is no hedging or queue. */

import type { DescMessage, DescMethodUnary, MessageInitShape, MessageShape } from "@bufbuild/protobuf";

import { unless } from "../abort.js";
import { endedBy } from "../ended-by.js";
import { endpointsOf, isDowngrade } from "../endpoints.js";
import type { ErrorCode } from "../errors.js";
import { FetchTransport } from "../fetch-transport.js";
import { ErrorDetailSchema } from "../generated/holdfast/v1/objects_pb.js";
import { CONTENT_TYPE, frame, parseReply } from "../grpc-web.js";
import { Message } from "../protobuf.js";
import { grpcRefusal, httpRefusal } from "../refusal.js";
import { requestIdOf } from "../request-id.js";
import { NoReplyError, type Transport, type TransportRequest } from "../transport.js";
import { ANONYMOUS, changeOfUser, userOf } from "../user.js";
import { refuseSafeguards } from "./arguments.js";
import { decode, encode } from "./codec.js";
import { AdminError } from "./error.js";
import type { AdminCallOptions, AdminOptions } from "./types.js";

/** A change takes a second, and a plan waits for nodes that are down. */
const TIMEOUT_MS = 15_000;
const PERMISSION_DENIED = 7;
const UNIMPLEMENTED = 12;
const IN_DOUBT: readonly ErrorCode[] = ["network", "timeout", "outcome-unknown"];
const TRY_NEXT: readonly ErrorCode[] = [...IN_DOUBT, "unavailable", "overloaded"];

/** All requests of a call carry tokens of the user who made it. */
interface CallState extends AdminCallOptions {
  user: string;
}

type Attempt = Pick<TransportRequest, "headers" | "signal">;

/** The node is too old for the call. During an upgrade, another may know it. */
class UnimplementedError extends AdminError {}

/** No connection was made, which Node.js can tell and browsers cannot. */
class UnsentError extends AdminError {}

const isInDoubt = (error: AdminError) => IN_DOUBT.includes(error.code) && !(error instanceof UnsentError);

export class Connection {
  readonly #options: AdminOptions;
  readonly #endpoints: readonly [string, ...string[]];
  readonly #transport: Transport;
  #advertised: readonly string[] = [];
  #preferred: string;

  constructor(options: AdminOptions) {
    const [first, ...others] = endpointsOf(options.endpoints);
    if (first === undefined) throw new AdminError("invalid", "endpoints must name at least one node");
    this.#options = options;
    this.#endpoints = [first, ...others];
    this.#preferred = first;
    // Unlike a Store's requests, these keep fetch's defaults for cookies and redirects, as /metrics does.
    this.#transport = new FetchTransport((url, { credentials, redirect, ...init } = {}) => this.#fetch(url, init));
  }

  /** For calls without a timeout of their own. */
  get timeoutMs(): number {
    return this.#options.timeout ?? TIMEOUT_MS;
  }

  /** Replaces the addresses to fail over to. */
  onAdvertised(urls: readonly string[]): void {
    if (!this.#options.endpointsOnly)
      this.#advertised = urls.filter((url) => url !== "" && !isDowngrade(this.#endpoints, url));
  }

  /** A change must be safe to repeat: by its request id, by its layout version, or by nature. */
  async call<Input extends DescMessage, Output extends DescMessage>(
    kind: "read" | "change",
    method: DescMethodUnary<Input, Output>,
    fields: MessageInitShape<Input>,
    options: AdminCallOptions = {},
  ): Promise<MessageShape<Output>> {
    if (kind === "change") refuseSafeguards(method.name, options);
    const path = `${method.parent.typeName}/${method.name}`;
    const request = encode(method.input, fields);
    const failures: AdminError[] = [];
    const state = { ...options, user: ANONYMOUS };
    for (const url of new Set([this.#preferred, ...this.#endpoints, ...this.#advertised])) {
      try {
        const reply = await this.#authorized(state, async (attempt) =>
          decode(method.output, await this.#rpc(`${url}/${path}`, request, attempt)),
        );
        this.#preferred = url;
        return reply;
      } catch (error) {
        if (!(error instanceof AdminError)) throw error;
        failures.unshift(error);
        if (!TRY_NEXT.includes(error.code) && !(error instanceof UnimplementedError)) break;
      }
    }
    const failure = failures.find(({ code }) => !IN_DOUBT.includes(code)) ?? failures.at(-1);
    if (kind === "change" && failures.some(isInDoubt)) {
      throw new AdminError(
        "outcome-unknown",
        `the change may or may not have taken effect (${failure?.message})`,
        failure,
        failure?.requestId,
      );
    }
    if (kind === "change" && failure instanceof UnsentError)
      throw new AdminError("unavailable", `${failure.message}: nothing was changed`, failure.cause);
    throw failure;
  }

  /** The text of one node's `/metrics`. */
  async metrics(given = this.#endpoints[0], options: AdminCallOptions = {}): Promise<string> {
    const [url = given] = endpointsOf(given);
    if (![...this.#endpoints, ...this.#advertised].includes(url)) {
      throw new AdminError("invalid", `${url} is neither an endpoint nor a usable address from status()`);
    }
    return this.#authorized({ ...options, user: ANONYMOUS }, async (attempt) => {
      const response = await this.#fetch(`${url}/metrics`, attempt);
      const text = await response.text();
      if (response.ok) return text;
      const code = response.status === 401 ? "unauthenticated" : response.status === 403 ? "forbidden" : "unavailable";
      const requestId = requestIdOf((name) => response.headers.get(name));
      throw new AdminError(code, `${url}/metrics answered with HTTP status ${response.status}`, undefined, requestId);
    });
  }

  #fetch(url: RequestInfo | URL, init: RequestInit): Promise<Response> {
    return (this.#options.fetch ?? fetch)(url, { ...init, headers: new Headers(init.headers) });
  }

  async #rpc(url: string, request: Uint8Array, attempt: Attempt): Promise<Uint8Array> {
    const headers = { ...attempt.headers, "content-type": CONTENT_TYPE, "x-grpc-web": "1" };
    const response = await this.#transport.send({ ...attempt, url, headers, body: frame([request], () => 0).body });
    const failure = (code: ErrorCode, message: string, kind = AdminError) =>
      new kind(code, message, undefined, requestIdOf(response.header));
    const refusal = httpRefusal(url, response.status);
    if (refusal !== undefined) throw failure(refusal.code, refusal.message);
    const reply = parseReply(response);
    if (reply.status === 0 && reply.body !== undefined) return reply.body;
    // google.rpc.Status.details, then google.protobuf.Any.value. Neither message is in our .proto files.
    const [any = new Uint8Array()] = new Message(reply.details).repeated(3);
    const detail = decode(ErrorDetailSchema, new Message(any).repeated(2)[0] ?? new Uint8Array());
    if (detail.code !== "") throw failure(detail.code as ErrorCode, detail.message);
    if (reply.status === PERMISSION_DENIED) throw failure("forbidden", reply.message);
    if (reply.status === UNIMPLEMENTED)
      throw failure("invalid", `the node is too old for ${url}: upgrade it`, UnimplementedError);
    const code = grpcRefusal(url, reply.status, reply.message)?.code ?? "network";
    throw failure(code, `gRPC status ${reply.status}: ${reply.message}`);
  }

  /** One request with the credentials and the timeout; a second one if a refused token can be refreshed. */
  async #authorized<T>(options: CallState, send: (attempt: Attempt) => Promise<T>, refresh = false): Promise<T> {
    // A token function may wait for its user to sign in again.
    const { headers, user } = await unless(options.signal, this.#credentials(refresh));
    const change = changeOfUser(options.user, user);
    if (change !== undefined) throw new AdminError(change.code, change.message);
    options.user = user;
    const timeout = AbortSignal.timeout(options.timeout ?? this.timeoutMs);
    const end = new AbortController();
    try {
      return await endedBy(end, [options.signal, timeout], () => send({ headers, signal: end.signal }));
    } catch (error) {
      options.signal?.throwIfAborted();
      if (!(error instanceof AdminError)) {
        if (error instanceof NoReplyError && !error.sent)
          throw new UnsentError("network", "no node could be reached", error.cause);
        throw timeout.aborted
          ? new AdminError("timeout", "no node answered in time")
          : new AdminError("network", "no node could be reached", error instanceof NoReplyError ? error.cause : error);
      }
      if (error.code !== "unauthenticated" || refresh || typeof this.#options.token !== "function") throw error;
      return this.#authorized(options, send, true);
    }
  }

  async #credentials(refresh: boolean): Promise<{ headers: Attempt["headers"]; user: string }> {
    const { headers, token } = this.#options;
    try {
      const result = new Headers(typeof headers === "function" ? await headers() : headers);
      const bearer = typeof token === "function" ? await token({ refresh }) : token;
      if (bearer) result.set("authorization", `Bearer ${bearer}`);
      return { headers: Object.fromEntries(result), user: userOf(bearer || undefined) };
    } catch (cause) {
      // The cause may quote a credential, so it stays out of the message.
      throw new AdminError("unauthenticated", "the token or a header is malformed, or its function threw", cause);
    }
  }
}
