// Real nodes on loopback, and a reverse proxy for them. All end with the test that started them.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import { extname, join } from "node:path";
import { pipeline } from "node:stream";
import { binary, freePort, until as poll, Scope, StorageNode, untilServing } from "./harness.mjs";

/** @import { TestContext } from "node:test" */

/** Whether to serve dist/ in front of the node, instead of its embedded console. */
const USES_DIST = process.env.HOLDFAST_CONSOLE_DIST === "1";
const TYPES = new Map(
  Object.entries({
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".wasm": "application/wasm",
    ".svg": "image/svg+xml",
  }),
);

/** Removed when the process exits. */
export const scratch = new Scope().folder;

/** @param {() => unknown} condition */
export const until = (condition) => poll(String(condition), condition);

/** A new cluster's secrets: the flag for its nodes, and its admin key. */
export function initSecrets() {
  const folder = mkdtempSync(join(scratch, "secrets-"));
  execFileSync(binary, ["init", "--no-tls", folder], { stdio: "pipe" });
  return {
    flag: `--secrets-file=${folder}/secrets.toml`,
    token: readFileSync(join(folder, "admin.key"), "utf8").trim(),
  };
}

/** @param {TestContext} t @param {string[]} flags */
export async function startNode(t, flags = [], zone = "node") {
  const log = flags.some((flag) => flag.startsWith("--log=")) ? [] : ["--log=info"];
  const node = await StorageNode.create(Scope.of(t), zone, ["--no-fsync", ...log, ...flags]);
  const moreDisks = flags.filter((flag) => flag.startsWith("--data-dir=")).length;
  if (moreDisks > 0) node.flags[0] = `--peer-listen=127.0.0.1:${await adjacentPorts(1 + moreDisks)}`;
  const program = node.spawn(binary);
  await untilServing(program, `${node.url}/readyz`);
  const kill = () => {
    program.kill("SIGKILL");
    return program.exited;
  };
  return { url: node.url, kill, log: () => program.stderr };
}

/** Reserves a peer port for each disk, and returns the first. @param {number} count */
async function adjacentPorts(count) {
  for (const ports = []; ; ) {
    const last = await freePort();
    ports.push(last);
    if (ports.at(-count) === last - count + 1) return last - count + 1;
  }
}

/** The console's URL, through a proxy if it is under a path or comes from dist/.
 * @param {TestContext} t @param {string} node */
export async function consoleUrl(t, node, base = "/") {
  if (base === "/" && !USES_DIST) return `${node}/`;
  const policy = (await fetch(node)).headers.get("content-security-policy");
  if (policy === null) throw new Error("the node embeds no page, so its Content Security Policy is unknown");
  const proxy = createServer((request, response) => {
    const { url = "", method, headers } = request;
    if (!url.startsWith(base)) return void response.writeHead(404).end();
    const path = url.slice(base.length - 1);
    const [name = ""] = path.split("?");
    const file = new URL(`../dist${name === "/" ? "/index.html" : name}`, import.meta.url);
    if (USES_DIST && /^\/(_console(\/\w[\w.-]*)+)?$/.test(name) && existsSync(file)) {
      const type = TYPES.get(extname(file.pathname)) ?? "text/plain";
      return void response
        .writeHead(200, { "content-type": type, "content-security-policy": policy })
        .end(readFileSync(file));
    }
    const upstream = forward(node, { path, method, headers }, (answer) => {
      // The page may have been reloaded meanwhile, and `pipeline` throws for a closed stream.
      if (response.closed || response.destroyed) return void answer.destroy();
      pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () => undefined);
    });
    request.pipe(upstream.on("error", () => response.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().closeAllConnections());
  return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (proxy.address()).port}${base}`;
}
