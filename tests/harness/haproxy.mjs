// A real HAProxy in the foreground that runs the recipe in docs/deploy. It listens only on loopback.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { freePort } from "./ports.mjs";
import { untilServing } from "./wait.mjs";

/** Debian installs it outside an ordinary user's PATH. */
const BINARY = existsSync("/usr/sbin/haproxy") ? "/usr/sbin/haproxy" : "haproxy";
const RECIPE = new URL("../../docs/deploy/haproxy.cfg", import.meta.url);

/**
 * Starts the recipe in front of three `nodes`, as the current user. `pem` is a certificate followed by its key, and `edit`
 * may change the configuration. `url` has TLS; `cleartextUrl` is the same frontend, for clients that cannot be given a
 * CA. The access log is in `program.stdout`.
 */
export async function startHaproxy(scope, nodes, pem, edit = (text) => text) {
  const [secure, cleartext] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const addresses = new Map([[":443", secure], ...nodes.map(({ address }, index) => [`127.0.0.1:7${index}70`, address])]);
  const adapted = (await readFile(RECIPE, "utf8"))
    .replace(/(?<=^ +(?:bind|server \S+) )\S+/gm, (address) => {
      assert(addresses.has(address), `the recipe names an unexpected address: ${address}`);
      return addresses.get(address);
    })
    .replace(/ crt \S+(.*)/, ` crt site.pem$1\n    bind ${cleartext}`)
    .replace(/^ +(user|group) .*\n/gm, "");
  await writeFile(join(scope.folder, "site.pem"), pem);
  await writeFile(join(scope.folder, "haproxy.cfg"), edit(adapted));
  // -dW makes a warning about the configuration fatal.
  const program = scope.spawn("haproxy", BINARY, ["-db", "-dW", "-f", "haproxy.cfg"]);
  await untilServing(program, `http://${cleartext}/readyz`);
  return { program, url: `https://${secure}`, cleartextUrl: `http://${cleartext}` };
}
