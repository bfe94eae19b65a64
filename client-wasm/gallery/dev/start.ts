/** `npm start` and `npm run start:oidc`: runs the gallery until it is interrupted. */

import { join } from "node:path";

import { LocalStack } from "./local-stack.ts";
import { OidcStack } from "./oidc-stack.ts";
import { ROOT } from "./repository.ts";

const FIRST_PORT = Number(process.env.GALLERY_PORT ?? 5440);

let stack: { stop(): Promise<void> } | undefined;

async function exit(code: number): Promise<never> {
  await stack?.stop();
  process.exit(code);
}

async function startLocal(): Promise<string> {
  const local = new LocalStack(join(ROOT, ".state/local"));
  stack = local;
  await local.start(FIRST_PORT);
  return `The gallery is running at ${local.url}

Sign in under any name. Changes to rules.toml apply while it runs.
The node's console is at ${local.nodeUrl}/, and its admin key in ${local.adminKeyFile}.`;
}

async function startOidc(): Promise<string> {
  const oidc = new OidcStack(join(ROOT, ".state"));
  stack = oidc;
  await oidc.start(FIRST_PORT);
  return `The gallery is running at ${oidc.url}

It uses a local certificate. Open it in a separate Chromium or Chrome profile that trusts it:

  chromium --user-data-dir="${oidc.node.path("browser")}" ${oidc.trustFlag} ${oidc.url}

Or import ${oidc.node.path("ca.pem")} into your browser as a certificate authority.
The node logs to ${oidc.node.path("node.log")}.`;
}

try {
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
    process.on(signal, () => void exit(0));
  }
  console.log(`\n${await (process.argv.includes("--oidc") ? startOidc() : startLocal())}\nPress Ctrl-C to stop.`);
} catch (error) {
  const message = error instanceof Error ? error.message : String(error);
  const mayBePort = /EADDRINUSE|did not start/.test(message);
  console.error(`error: ${message}${mayBePort ? "\nIf a port is in use, set GALLERY_PORT to the first of four free ones." : ""}`);
  await exit(1);
}
