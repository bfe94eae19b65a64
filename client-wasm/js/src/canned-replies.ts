/** For tests only: a node's replies, for `TestBed.intercept`. */

import type { ErrorCode } from "./errors.js";
import { CONTENT_TYPE, FRAME_HEADER_BYTES, frame } from "./grpc-web.js";
import { encode, type Field, Message } from "./protobuf.js";
import type { Intercepted } from "./test-bed.js";

/** A successful reply. */
export function answer(...fields: Field[]): Response {
  const trailers = "grpc-status:0\r\n";
  const body = new Blob([frame([encode(fields)], () => 0).body, new Uint8Array([0x80, 0, 0, 0, trailers.length]), trailers]);
  return new Response(body, { headers: { "content-type": CONTENT_TYPE } });
}

/** A trailers-only refusal. The client goes by the ErrorDetail, not by the gRPC status. */
export function refusal(code: ErrorCode): Response {
  const details = Buffer.from(encode([[3, wrapped(code)]])).toString("base64");
  return new Response(null, { headers: { "content-type": CONTENT_TYPE, "grpc-status": "16", "grpc-status-details-bin": details } });
}

/** A batch's reply in which every item is refused. */
export function itemRefusals(codes: readonly ErrorCode[]): Response {
  return answer(...codes.map((code): Field => [1, wrapped(code)]));
}

/** Both google.protobuf.Any and a batch's result carry the ErrorDetail in field 2. */
function wrapped(code: ErrorCode): Uint8Array {
  return encode([[2, encode([[1, code], [2, "refused"]])]]);
}

/** The message that a request carried. */
export async function messageOf(request: Intercepted | undefined): Promise<Message> {
  return new Message(new Uint8Array(await new Response(request?.body).arrayBuffer()).subarray(FRAME_HEADER_BYTES));
}
