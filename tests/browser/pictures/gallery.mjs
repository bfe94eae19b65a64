// A signed-in user's photos in <img> elements: Chromium -> link -> a secured node with TLS. All must load whole, over HTTP/2.

import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { launchChromium } from "../../harness/browsers.mjs";
import { Link } from "../../harness/link.mjs";
import { startNginx } from "../../harness/nginx.mjs";
import { freePort } from "../../harness/ports.mjs";
import { describeScenarios } from "../../harness/scenarios.mjs";
import { BUCKET, SecuredNode } from "../../harness/secured-node.mjs";
import { binary, full } from "../../harness/settings.mjs";
import { serve } from "../serve.mjs";
import { showPictures, signUrls } from "./page.mjs";
import { picture } from "./png.mjs";

/** Drawing is slow, so larger galleries repeat these under other keys. */
const DISTINCT_PICTURES = 12;

/** Declares one test for each of `galleries`, which are options of `showGallery`. */
export function describeGalleries(galleries, concurrency = 1) {
  const scenarios = Object.entries(galleries).map(([name, gallery]) => [name, (test) => showGallery(test, gallery)]);
  describeScenarios("private pictures", async (scope) => {
    const [browser, app] = [await launchChromium(scope), await serve()];
    scope.defer(app.close);
    return () => ({ browser, appUrl: app.url });
  }, Object.fromEntries(scenarios), { concurrency, timeout: 600_000 });
}

/** Shows `count` pictures of `bytes` each. A full run also times nginx on the same files and link. */
async function showGallery(test, { count, bytes, bitsPerSecond = Infinity, startFloods }) {
  const { scope, note } = test;
  const distinct = Array.from({ length: DISTINCT_PICTURES }, (_, seed) => picture(bytes, seed));
  const photos = Array.from({ length: count }, (_, index) => ({ key: `users/ann/${index}.png`, ...distinct[index % distinct.length] }));

  const port = await freePort();
  const { link, origin } = await openLink(scope, port);
  const node = await SecuredNode.start(scope, binary, { tls: true, port, advertise: origin });
  const socket = node.connect();
  for (const { key, file } of photos) await node.put(key, file, socket);
  socket.destroy();
  const stopFloods = await startFloods?.(scope, node);

  const page = await openPage(test);
  const options = { endpoints: origin, bucket: BUCKET, token: node.issuer.token("ann") };
  const urls = await page.evaluate(signUrls, { options, keys: photos.map(({ key }) => key) });
  assert(urls.every((url) => url.startsWith(`${origin}/`) && url.includes("token=")), `not signed, or not through the link: ${urls[0]}`);
  const seconds = await show(page, link, bitsPerSecond, urls, photos);
  note(`${count} pictures of ${photos[0].file.length} bytes in ${seconds.toFixed(1)} s`);
  if (stopFloods) note(await stopFloods());

  if (full) {
    const nginx = await serveByNginx(test, photos);
    const nginxUrls = photos.map(({ key }) => `${nginx.origin}/${key}`);
    const nginxSeconds = await show(await openPage(test), nginx.link, bitsPerSecond, nginxUrls, photos);
    note(`nginx: ${nginxSeconds.toFixed(1)} s; ratio ${(seconds / nginxSeconds).toFixed(3)}`);
  }
}

async function openLink(scope, port) {
  const link = await Link.open(scope, port);
  return { link, origin: link.url.replace("http:", "https:") };
}

async function openPage({ scope, browser, appUrl }) {
  // The node's certificate is from a private CA.
  const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 1200, height: 920 } });
  scope.defer(() => page.close());
  await page.goto(appUrl);
  return page;
}

/** Resolves to the seconds that the pictures took. */
async function show(page, link, bitsPerSecond, urls, photos) {
  const reasons = new Set();
  page.on("requestfailed", (request) => reasons.add(request.failure().errorText));
  page.on("response", (response) => response.ok() || reasons.add(`status ${response.status()}`));
  for (const direction of [link.up, link.down]) direction.bitsPerSecond = bitsPerSecond;
  const { seconds, pictures } = await page.evaluate(showPictures, urls);

  const broken = pictures.filter(({ event }) => event !== "load").length;
  assert(broken === 0, `${broken} of ${urls.length} pictures are broken after ${seconds.toFixed(1)} s: ${[...reasons].join(", ")}`);
  assert.deepEqual(
    pictures,
    photos.map(({ side, file }) => ({ event: "load", side, bytes: file.length, protocol: "h2" })),
  );
  return seconds;
}

/** Serves the same files with the node's certificate, behind a link of their own. */
async function serveByNginx({ scope }, photos) {
  await mkdir(join(scope.folder, "files/users/ann"), { recursive: true });
  for (const { key, file } of photos) await writeFile(join(scope.folder, "files", key), file);
  const port = await freePort();
  const server = `server {
    listen 127.0.0.1:${port} ssl http2;
    ssl_certificate keys/cert.pem;
    ssl_certificate_key keys/key.pem;
    root files;
    default_type image/png;
    add_header Timing-Allow-Origin *;
  }`;
  await startNginx(scope, scope.folder, server);
  return openLink(scope, port);
}
