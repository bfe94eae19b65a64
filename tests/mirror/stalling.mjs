// A link that delivers one of a mirror's requests long after it was sent.

import { once } from "node:events";
import { connect, createServer } from "node:net";

import { until } from "../harness/wait.mjs";
import { altered } from "./sites.mjs";

/** Unlike a read, a purge has the field `bypass_governance` after its version id. */
export const PURGE = /[0-9a-f]{16}\.\d+\x90/;
export const PURGE_OF_OLDEST = /[0-9a-f]{16}\.0\x90/;
/** An edit has the field `retention` there. */
export const EDIT = /[0-9a-f]{16}\.\d+\x9a/;

const PREFACE_BYTES = 24;
const [DATA, HEADERS] = [0, 1];

/** The complete HTTP/2 frames from `start` on. */
function* framesOf(bytes, start) {
  for (let at = start; at + 9 <= bytes.length; ) {
    const end = at + 9 + bytes.readUIntBE(at, 3);
    if (end > bytes.length) return;
    const type = bytes[at + 3];
    yield { end, type, stream: bytes.readUInt32BE(at + 5), isLast: [DATA, HEADERS].includes(type) && (bytes[at + 4] & 1) === 1 };
    at = end;
  }
}

const countAnswers = (bytes) => [...framesOf(bytes, 0)].filter(({ type, isLast }) => type === HEADERS && isLast).length;

/** Whether a client has sent all of the request that has a byte at `offset`. */
function isComplete(sent, offset) {
  const frames = [...framesOf(sent, PREFACE_BYTES)].filter(({ end }) => end > offset);
  return frames.some(({ stream, isLast }) => isLast && stream === frames[0].stream);
}

/**
 * Holds up the `first` request that matches, counted from 1, until `deliver`, which waits for the site's answer. `resume` instead ends the stall.
 * A request may come in several reads, so a sender whose request is to be delivered must live until it is `complete`.
 */
export async function stallingAt(site, request, first = 1) {
  let matches = 0;
  const stalled = Promise.withResolvers();
  const complete = Promise.withResolvers();
  const held = [];
  let hasResumed = false;
  const proxy = createServer((client) => {
    const node = connect(site.port, "127.0.0.1").on("error", () => {});
    site.scope.defer(() => void node.destroy());
    const received = [];
    const sent = [];
    let stall;
    node.on("data", (chunk) => {
      received.push(chunk);
      if (client.writable) client.write(chunk);
    });
    client.on("error", () => {});
    client.on("data", (chunk) => {
      const text = chunk.toString("latin1");
      if (!stall && request.test(text) && ++matches >= first) {
        const offset = Buffer.concat(sent).length + text.search(request);
        stall = { node, offset, chunks: [], answers: () => countAnswers(Buffer.concat(received)) };
        stalled.resolve(stall);
      }
      sent.push(chunk);
      if (stall && !stall.isComplete) {
        stall.chunks.push(chunk);
        stall.isComplete = isComplete(Buffer.concat(sent), stall.offset);
        if (stall.isComplete) stalled.promise.then((earliest) => earliest === stall && complete.resolve());
      }
      if (stall && !hasResumed) held.push(() => node.write(chunk));
      else node.write(chunk);
    });
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  site.scope.defer(() => void proxy.close());
  return {
    side: altered(site, { url: `http://127.0.0.1:${proxy.address().port}`, endpoints_only: true }),
    stalled: stalled.promise,
    complete: complete.promise,
    resume() {
      hasResumed = true;
      for (const send of held) send();
    },
    async deliver() {
      const { node, chunks, answers } = await stalled.promise;
      const before = answers();
      node.write(Buffer.concat(chunks));
      await until("the site answers", () => answers() > before);
    },
  };
}
