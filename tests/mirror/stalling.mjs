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

/** Counts the HTTP/2 HEADERS frames that end a stream. */
function countAnswers(bytes) {
  let count = 0;
  for (let at = 0; at + 9 <= bytes.length; at += 9 + bytes.readUIntBE(at, 3)) {
    if (bytes[at + 3] === 1 && bytes[at + 4] & 1) count++;
  }
  return count;
}

/** Holds up the `first` request that matches, counted from 1, until `deliver`, which waits for the site's answer. `resume` instead ends the stall. */
export async function stallingAt(site, request, first = 1) {
  let matches = 0;
  const stalled = Promise.withResolvers();
  const held = [];
  let hasResumed = false;
  const proxy = createServer((client) => {
    const node = connect(site.port, "127.0.0.1").on("error", () => {});
    site.scope.defer(() => void node.destroy());
    const received = [];
    let isStalled = false;
    node.on("data", (chunk) => {
      received.push(chunk);
      if (client.writable) client.write(chunk);
    });
    client.on("error", () => {});
    client.on("data", (chunk) => {
      if (!isStalled && request.test(chunk.toString("latin1")) && ++matches >= first) {
        isStalled = true;
        stalled.resolve({ node, chunk, answers: () => countAnswers(Buffer.concat(received)) });
      }
      if (isStalled && !hasResumed) held.push(() => node.write(chunk));
      else node.write(chunk);
    });
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  site.scope.defer(() => void proxy.close());
  return {
    side: altered(site, { url: `http://127.0.0.1:${proxy.address().port}`, endpoints_only: true }),
    stalled: stalled.promise,
    resume() {
      hasResumed = true;
      for (const send of held) send();
    },
    async deliver() {
      const { node, chunk, answers } = await stalled.promise;
      const before = answers();
      node.write(chunk);
      await until("the site answers", () => answers() > before);
    },
  };
}
