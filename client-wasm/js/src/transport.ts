/**
 * The seam between this package and the network: one request, one reply. Everything above it decides; everything below
 * it only carries.
 */

/** A POST to a node. */
export interface TransportRequest {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Blob;
  /** Ends the request at once. */
  readonly signal: AbortSignal;
  /** Bytes of the body that left so far. Called only by transports that can tell. */
  readonly onUpload?: (bytes: number) => void;
  /** Called as pieces of a gRPC reply come. A proxy's error page is no progress. XMLHttpRequest does not show the piece. */
  readonly onReply?: (piece?: Uint8Array) => void;
  /** Receives each message of a streaming reply, whose body then holds only the trailers. Not with `onUpload`. */
  readonly onMessage?: (message: Uint8Array, requestId: string | undefined) => void;
  /** Gives memory that the reply may be read into. What does not fit is cut off then. */
  readonly room?: (() => Uint8Array<ArrayBuffer>) | undefined;
}

/** What came back. */
export interface TransportReply {
  readonly status: number;
  readonly header: (name: string) => string | null;
  readonly body: Uint8Array<ArrayBuffer>;
}

/** Carries requests. Rejects with {@link NoReplyError}, or with the signal's reason. */
export interface Transport {
  send(request: TransportRequest): Promise<TransportReply>;
}

/** Whether the browser says that it has no network. False outside browsers. */
export function isBrowserOffline(): boolean {
  return globalThis.navigator?.onLine === false;
}

/** Whether the browser says that it reaches nobody at `url`. The machine itself is reached without any network. */
export function isOffline(url: string): boolean {
  return isBrowserOffline() && !/^https?:\/\/(localhost|[^/:]*\.localhost|127\.[\d.]+|\[::1\])(:|\/|$)/.test(url);
}

/** No reply came. */
export class NoReplyError extends Error {
  override readonly name = "NoReplyError";
  /** False only where the request certainly never reached anybody. */
  readonly sent: boolean;

  constructor(message: string, sent: boolean, cause?: unknown) {
    super(message, { cause });
    this.sent = sent;
  }
}
