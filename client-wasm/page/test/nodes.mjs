// Real nodes on loopback, and a reverse proxy for them. All end with the test that started them.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import { tmpdir } from "node:os";
import { extname, join } from "node:path";
import { pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { options } from "./options.mjs";

/** @import { TestContext } from "node:test" */

/** Only bounds a failing test. */
export const WAIT_MS = 180_000;
const TYPES = new Map(
  Object.entries({
    ".html": "text/html",
    ".js": "text/javascript",
    ".css": "text/css",
    ".wasm": "application/wasm",
    ".svg": "image/svg+xml",
  }),
);

export const scratch = mkdtempSync(join(tmpdir(), "holdfast-console-"));
process.once("exit", () => rmSync(scratch, { recursive: true, force: true }));

/** @param {() => unknown} condition */
export async function until(condition) {
  for (const deadline = Date.now() + WAIT_MS; !(await condition()); await sleep(50)) {
    if (Date.now() > deadline) throw new Error(`never became true: ${condition}`);
  }
}

/** A new cluster's secrets: their folder, the flag for its nodes, and its admin key. */
export function initSecrets() {
  const folder = mkdtempSync(join(scratch, "secrets-"));
  execFileSync(options.node, ["init", "--no-tls", folder], { stdio: "pipe" });
  return {
    folder,
    flag: `--secrets-file=${folder}/secrets.toml`,
    token: readFileSync(join(folder, "admin.key"), "utf8").trim(),
  };
}

/** @param {TestContext} t @param {string[]} flags */
export async function startNode(t, flags = [], folder = mkdtempSync(join(scratch, "node-"))) {
  const fixed = ["--client-listen=127.0.0.1:0", "--peer-listen=127.0.0.1:0", "--no-fsync", "--log=info"];
  const child = spawn(options.node, ["serve", `--data-dir=${folder}`, ...fixed, ...flags]);
  const exited = once(child, "exit");
  const kill = () => {
    child.kill("SIGKILL");
    return exited;
  };
  t.after(kill);
  let log = "";
  child.stderr.on("data", (text) => {
    log += text;
  });
  const address = () => /clients="([^"]+)"/.exec(log)?.[1] ?? "";
  await until(async () => {
    if (child.exitCode !== null) throw new Error(`the node did not start:\n${log}`);
    return address() && (await fetch(`${address()}/readyz`)).ok;
  });
  return { url: address(), kill, log: () => log };
}

/** The console's URL, through a proxy if it is under a path or comes from dist/.
 * @param {TestContext} t @param {string} node */
export async function consoleUrl(t, node, base = "/") {
  if (base === "/" && !options.dist) return `${node}/`;
  const policy = (await fetch(node)).headers.get("content-security-policy");
  if (policy === null) throw new Error("the node embeds no page, so its Content Security Policy is unknown");
  const proxy = createServer((request, response) => {
    const { url = "", method, headers } = request;
    if (!url.startsWith(base)) return void response.writeHead(404).end();
    const path = url.slice(base.length - 1);
    const file = new URL(`../dist${path === "/" ? "/index.html" : path}`, import.meta.url);
    if (options.dist && /^\/(_console(\/\w[\w.-]*)+)?$/.test(path) && existsSync(file)) {
      const type = TYPES.get(extname(file.pathname)) ?? "text/plain";
      return void response
        .writeHead(200, { "content-type": type, "content-security-policy": policy })
        .end(readFileSync(file));
    }
    const upstream = forward(node, { path, method, headers }, (answer) =>
      pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () => undefined),
    );
    request.pipe(upstream.on("error", () => response.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close().closeAllConnections());
  return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (proxy.address()).port}${base}`;
}
