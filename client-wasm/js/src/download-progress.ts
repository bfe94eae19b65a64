/** Finds the progress of a small object's get in its unfinished reply. Nothing here is verified, so it never reports the end. */

import { concatenated } from "./buffers.js";
import { FRAME_HEADER_BYTES, frameBytes } from "./grpc-web.js";
import { Message } from "./protobuf.js";

/** An ObjectInfo is shorter, so its length takes at most two bytes. */
const INFO_BYTES_MAX = 1 << 14;

/**
 * Follows one GetResponse, which begins with the object's info and ends with its body, if that is inline. Reports the
 * object's size, and the share of the body that has arrived, below 1.
 */
export function inlineProgress(report: (size: number, share: number) => void): (piece: Uint8Array) => void {
  let [head, size, received] = [new Uint8Array(), 0, 0];
  return (piece) => {
    received += piece.byteLength;
    try {
      if (size === 0 && head.byteLength < INFO_BYTES_MAX) {
        head = concatenated([head, piece.subarray(0, INFO_BYTES_MAX)]);
        const [, low = 0, high = 0] = head.subarray(FRAME_HEADER_BYTES);
        const infoEnd = FRAME_HEADER_BYTES + 2 + (low < 128 ? low : low - 127 + 128 * high);
        size = new Message(new Message(head.subarray(FRAME_HEADER_BYTES, infoEnd)).repeated(1)[0] ?? new Uint8Array()).number(3);
      }
      const missing = frameBytes(head) - received;
      if (missing > 0 && missing < size && size < frameBytes(head)) {
        report(size, 1 - missing / size);
      }
    } catch {
      // The info is incomplete so far. Whether the reply is valid is judged at its end.
    }
  };
}
