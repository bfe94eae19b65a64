// The npm package and a blank page, from an origin of their own: every call to a node is cross-origin.

import { createServer } from "node:http";
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { extname, join, normalize } from "node:path";
import { fileURLToPath } from "node:url";

const package_ = fileURLToPath(new URL("../../client-wasm/js/", import.meta.url));
const TYPES = { ".js": "text/javascript", ".wasm": "application/wasm", ".map": "application/json" };
const PAGE = "<!doctype html><meta charset=utf-8><title>a page</title><link rel=icon href=data:,><input type=file>";

/** The browsers' remote control, as the package's own tests have it. */
export const playwright = createRequire(join(package_, "package.json"))("playwright-core");

/**
 * Serves until `close` is called. `more`: answers other requests; false: it does not know them either. `inWorker`: a script
 * that runs before the package's in its worker.
 */
export async function serve(more = async () => false, inWorker = "") {
  const server = createServer(async (request, response) => {
    const path = new URL(request.url, "http://page").pathname;
    try {
      if (path === "/") {
        response.setHeader("content-type", "text/html").end(PAGE);
      } else if (path.startsWith("/dist/")) {
        const file = join(package_, normalize(path));
        response.setHeader("content-type", TYPES[extname(file)] ?? "application/octet-stream");
        const bytes = await readFile(file);
        response.end(path.endsWith("/hash-worker.js") ? `${inWorker};${bytes}` : bytes);
      } else if (!(await more(path, request, response))) {
        response.writeHead(404).end();
      }
    } catch (error) {
      response.writeHead(500).end(String(error));
    }
  });
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const close = () => {
    server.close();
    server.closeAllConnections();
  };
  return { url: `http://127.0.0.1:${server.address().port}/`, close };
}
