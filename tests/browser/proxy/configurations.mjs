// The proxy configurations under test. Each is a function of the nodes and the port behind the link.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";

import { APP_LOCATIONS } from "../../harness/nginx.mjs";
import { freePort } from "../../harness/ports.mjs";

const RECIPE = new URL("../../../docs/deploy/nginx.conf", import.meta.url);
const CADDYFILE = new URL("../../../docs/deploy/Caddyfile", import.meta.url);
const GUIDE = new URL("../../../docs/proxy.md", import.meta.url);

/** A common site-wide setting, which the recipe has to override. */
export const GZIP = "gzip on; gzip_types *;";

const upstream = (nodes) => `upstream holdfast { ${nodes.map(({ address }) => `server ${address};`).join(" ")} }`;

/** Only `proxy_pass` and `directives`; all limits are nginx's defaults. */
export function proxyPass(directives = "", prefix = "") {
  return (nodes, port) => `${upstream(nodes)}
    server {
      listen 127.0.0.1:${port};
      ${APP_LOCATIONS}
      location ${prefix}/ { ${directives} proxy_pass http://holdfast${prefix && "/"}; }
    }`;
}

/** Only `grpc_pass` and `directives`; all limits are nginx's defaults. */
export function grpcPass(directives = "") {
  return (nodes, port) => `${upstream(nodes)}
    server { listen 127.0.0.1:${port} http2; location / { ${directives} grpc_pass grpc://holdfast; } }`;
}

/** The documented file with the test's ports. `listener` ("http" or "grpc") is behind the link, and gets `directives`. */
export function recipe(listener, directives = "") {
  return async (nodes, port) => {
    const [used, unused] = listener === "http" ? [8080, 8081] : [8081, 8080];
    const addresses = new Map([
      ...[0, 1, 2].map((index) => [`127.0.0.1:7${index}70`, nodes[index % nodes.length].address]),
      [`127.0.0.1:${used}`, `127.0.0.1:${port}`],
      [`127.0.0.1:${unused}`, `127.0.0.1:${await freePort()}`],
      ["127.0.0.1:8082", `127.0.0.1:${await freePort()}`],
    ]);
    // A server's own log replaces the harness's.
    const logs = "holdfast.log holdfast; access_log access.log brief;";
    const text = (await readFile(RECIPE, "utf8")).replace("/var/log/nginx/holdfast.log holdfast;", logs);
    const adapted = text.replace(/^ +(?:server|listen) ([^\s;]+).*;$/gm, (line, address) => {
      assert(addresses.has(address), `the recipe names an unexpected address: ${address}`);
      return line.replace(address, addresses.get(address)) + (address.endsWith(`:${used}`) ? directives : "");
    });
    return `${GZIP}\n${adapted}`;
  };
}

/** The documented Caddyfile with the test's ports, and without TLS. */
export async function caddyRecipe(nodes, port) {
  const text = await readFile(CADDYFILE, "utf8");
  const [site, upstreams] = [/^files\.example /m, /(?<=^\treverse_proxy ).*(?= \{$)/m];
  for (const pattern of [site, upstreams]) assert.match(text, pattern);
  return text.replace(site, `http://127.0.0.1:${port} `).replace(upstreams, nodes.map(({ address }) => address).join(" "));
}

/** The guide's example of a token check. */
export async function documentedTokenCheck() {
  return (await readFile(GUIDE, "utf8")).match(/## Authentication.*?```nginx\n(.*?)```/s)[1];
}
