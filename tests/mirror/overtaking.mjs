// Lets a pass overtake a promotion.

import { once } from "node:events";
import { connect, createServer } from "node:net";

import { altered, Mirror } from "./sites.mjs";

/** A promotion sends the source's export twice. */
export const REHEARSAL = { text: /public_read/, count: 1 };
export const LAST_REQUEST = { text: /public_read/, count: 2 };
/** In between, after its review, it records its time. */
export const AFTER_REVIEW = { text: /"promoted_unix_ms":\d/, count: 1 };

/** A mirror whose request at `moment` waits until `overtake` has run. The source's export must contain `public_read`. */
export async function overtaken(a, b, moment, overtake) {
  let count = 0;
  let running;
  const proxy = createServer((client) => {
    const node = connect(Number(new URL(b.url).port), "127.0.0.1").on("error", () => client.destroy());
    node.pipe(client);
    const forward = async () => {
      for await (const chunk of client) {
        if (moment.text.test(chunk.toString("latin1")) && ++count >= moment.count) {
          running ??= overtake();
          await running;
        }
        node.write(chunk);
      }
    };
    const close = () => node.destroy();
    forward().then(close, close);
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  a.scope.defer(() => void proxy.close());
  return new Mirror(a.scope, a, altered(b, { url: `http://127.0.0.1:${proxy.address().port}`, endpoints_only: true }));
}
