// Free loopback ports. The range is above the ports that browsers block, and below both the range of the Rust tests
// (tests/src/ports.rs) and the kernel's ephemeral range, so a stopped node can always listen on its port again.

import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { createServer } from "node:net";

const FIRST = 10_100;
const COUNT = 1_900;
const start = randomInt(COUNT);
let tried = 0;

/** A port that nothing listens on, reserved until this process ends. */
export async function freePort() {
  while (tried < COUNT) {
    const port = FIRST + ((start + tried++) % COUNT);
    if ((await reserve(port)) && (await canListen(port))) return port;
  }
  throw new Error("no free port");
}

/**
 * The UDP port of the same number reserves a TCP port against other test processes, also while its server is down. It is
 * bound on a second loopback address, which leaves 127.0.0.1 to servers that use UDP themselves (DNS, HTTP/3).
 */
function reserve(port) {
  return new Promise((resolve) => {
    const socket = createSocket("udp4").on("error", () => socket.close(() => resolve(false)));
    socket.bind(port, "127.0.0.2", () => {
      socket.unref();
      resolve(true);
    });
  });
}

function canListen(port) {
  return new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}
