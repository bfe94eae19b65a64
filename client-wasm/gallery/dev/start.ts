/** `npm start`: runs the gallery until it is interrupted. */

import { resolve } from "node:path";

import { Stack } from "./stack.js";

let stack: Stack | undefined;

async function exit(code: number): Promise<never> {
  await stack?.stop();
  process.exit(code);
}

try {
  stack = new Stack(resolve(import.meta.dirname, "../.state"));
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(signal, () => void exit(0));
  }
  await stack.start(Number(process.env.GALLERY_PORT ?? 5440));
  console.log(`
The gallery is running at ${stack.url}

It uses a local certificate. Open it in a separate Chromium or Chrome profile that trusts it:

  chromium --user-data-dir="${stack.node.path("browser")}" ${stack.trustFlag} ${stack.url}

Or import ${stack.node.path("ca.pem")} into your browser as a certificate authority.
The node logs to ${stack.node.path("node.log")}. Press Ctrl-C to stop.`);
} catch (error) {
  const message = error instanceof Error ? error.message : String(error);
  console.error(`error: ${message}${message.includes("EADDRINUSE") ? "\nSet GALLERY_PORT to the first of four free ports." : ""}`);
  await exit(1);
}
