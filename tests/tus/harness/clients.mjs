// Runs the real tus clients: tus-js-client in Node.js and in Chromium, and tuspy.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";

import { Upload } from "tus-js-client";

import { serve } from "../../browser/serve.mjs";
import { launchChromium } from "../../harness/browsers.mjs";
import { bearer } from "../../harness/secured-node.mjs";
import { PYTHON_PACKAGES } from "../../s3/harness/clients.mjs";

const BROWSER_BUNDLE = new URL("../node_modules/tus-js-client/dist/tus.min.js", import.meta.url);

/**
 * Uploads with tus-js-client, which retries only if `options` has `retryDelays`. Resolves to the upload's `location`, and to
 * `requests`, each as "METHOD STATUS".
 */
export function upload(sender, fileName, bytes, options = {}) {
  const requests = [];
  return new Promise((resolve, reject) => {
    const running = new Upload(bytes, {
      endpoint: sender.endpoint,
      retryDelays: null,
      ...options,
      headers: { ...bearer(sender.token), ...options.headers },
      metadata: { ...sender.metadataOf(fileName), ...options.metadata },
      onAfterResponse: (request, response) => requests.push(`${request.getMethod()} ${response.getStatus()}`),
      onSuccess: () => resolve({ location: running.url, requests }),
      onError: reject,
    });
    running.start();
  });
}

/** Continues an upload with tus-js-client. Without an endpoint, the client cannot start again unnoticed. */
export function resume(sender, location, bytes, options = {}) {
  return upload(sender, "", bytes, { endpoint: null, uploadUrl: location, ...options });
}

/** Runs Python with tuspy, and resolves to its output. */
export async function python(scope, args, variables = {}) {
  const program = scope.spawn("python", "python3", args, { PYTHONPATH: PYTHON_PACKAGES, no_proxy: "127.0.0.1", ...variables });
  assert.equal(await program.exited, 0, program.stderr);
  return program.stdout;
}

/** Opens a page that has tus-js-client as `tus`, on another origin than the nodes'. */
export async function openPage(scope) {
  const site = await serve();
  scope.defer(site.close);
  const browser = await launchChromium(scope);
  const page = await browser.newPage();
  await page.addInitScript(await readFile(BROWSER_BUNDLE, "utf8"));
  await page.goto(site.url);
  return page;
}
