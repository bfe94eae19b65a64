// Free loopback ports. The range is above the ports that browsers block, and below both the range of the Rust tests
// (tests/src/ports.rs) and the kernel's ephemeral range, so a stopped node can always listen on its port again.

import { randomInt } from "node:crypto";
import { createServer } from "node:net";

const FIRST = 10_100;
const COUNT = 1_900;
const start = randomInt(COUNT);
let tried = 0;

/** A port that nothing listens on, returned at most once per process. */
export async function freePort() {
  while (tried < COUNT) {
    const port = FIRST + ((start + tried++) % COUNT);
    const isFree = await new Promise((resolve) => {
      const server = createServer().on("error", () => resolve(false));
      server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
    });
    if (isFree) return port;
  }
  throw new Error("no free port");
}
