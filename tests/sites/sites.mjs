// Builds sites, and visits them by name on a node's loopback port.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { dirname, join } from "node:path";
import { buffer } from "node:stream/consumers";

import { Link } from "../harness/link.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";

/** Replaces the rules of `launchChromium`, which resolve no subdomain of localhost. */
export const RESOLVE_SITES = "--host-resolver-rules=MAP *.localhost 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1";

/** The header by which a site recognizes the address bar. */
export const NAVIGATION = { accept: "text/html" };

export const scriptOf = (number) => `assets/app.3f2a9c1${number}.js`;
export const pageOf = (number) => `<h1>${number}</h1><script src="/${scriptOf(number)}"></script>`;
/** A page, and a script that no other release has. */
export const release = (number) => ({ "index.html": pageOf(number), [scriptOf(number)]: `// ${number}` });

/** Writes `files` into a new folder, and returns its path. */
export function build(scope, files) {
  const folder = mkdtempSync(join(scope.folder, "dist-"));
  for (const [path, body] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), body);
  }
  return folder;
}

export const deploy = (node, files, ...flags) => node.json("site", "deploy", build(node.scope, files), "www", ...flags);

/** Starts a deploy on a link too slow to finish it, and resolves once it has stored a file. */
export async function beginDeploy(node, files, ...flags) {
  const { scope, secrets } = node;
  const link = await Link.open(scope, node.port);
  link.up.bitsPerSecond = 400_000;
  const before = await storedReleases(node);
  const folder = build(scope, { ...files, "video.mp4": randomBytes(8 << 20) });
  const program = scope.spawn("deploy", binary, ["site", "deploy", folder, "www", `--endpoint=${link.url}`, "--endpoints-only", secrets.cliFlag, ...flags]);
  await until("the deploy has stored a file", async () => {
    assert.equal(program.status, undefined, program.stderr);
    return (await storedReleases(node)).some((id) => !before.includes(id));
  });
  return { program, link };
}

/** The ids of the releases that have any object. */
export async function storedReleases(node) {
  return [...new Set((await node.list("www")).flatMap(({ key }) => key.match(/(?<=^releases\/)[\w-]+/) ?? []))];
}

/** Unlike `fetch`, this sets the host, and neither normalizes the path nor decompresses. */
export async function visit({ port }, path, { method, body, agent = false, ...headers } = {}) {
  const options = { host: "127.0.0.1", port, path, method, agent, headers: { host: `www.localhost:${port}`, ...headers } };
  const response = await new Promise((resolve, reject) => request(options, resolve).on("error", reject).end(body));
  const bytes = await buffer(response);
  return { status: response.statusCode, headers: response.headers, bytes, text: bytes.toString() };
}

export async function assertServes(node, path, status, text, options) {
  const response = await visit(node, path, options);
  assert.deepEqual([path, response.status, response.text], [path, status, text]);
  return response.headers;
}

export async function assertRedirects(node, path, status, location, options) {
  const response = await visit(node, path, options);
  assert.deepEqual([path, response.status, response.headers.location], [path, status, location]);
  return response.headers;
}
