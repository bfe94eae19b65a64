// One secured node and one tab for all scenarios. Each scenario gets its own users, document and shaped link.

import assert from "node:assert/strict";
import { join } from "node:path";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { launchChromium } from "../../harness/browsers.mjs";
import { Link } from "../../harness/link.mjs";
import { describeScenarios } from "../../harness/scenarios.mjs";
import { BUCKET, SecuredNode } from "../../harness/secured-node.mjs";
import { binary } from "../../harness/settings.mjs";
import { serve } from "../serve.mjs";
import { bundle, require } from "./bundle.mjs";

const screenshots = process.env.HOLDFAST_SHOTS;
/** What the browser and Uppy log about requests. Any other warning fails a scenario. */
const REQUEST_NOISE = /^(Failed to load resource|\[Uppy\])/;

export const sharp = require("sharp");

/** A JPEG of one colour, 1,200 by 900 pixels unless told otherwise. */
export function photo(background = "teal", width = 1200, height = 900) {
  return sharp({ create: { width, height, channels: 3, background } }).jpeg().toBuffer();
}

/** Declares `scenarios` for the major version `react`. */
export function describeWithReact(react, scenarios) {
  const checked = Object.entries(scenarios).map(([name, scenario]) => [name, async (context) => {
    await scenario(context);
    assert.deepEqual(context.complaints, [], "React or the page complained");
  }]);
  describeScenarios(`React ${react}`, (shared) => deploy(shared, react), Object.fromEntries(checked));
}

async function deploy(shared, react) {
  const [files, bundles] = [new Map(), new Map()];
  const [node, browser, site] = await Promise.all([
    SecuredNode.start(shared, binary),
    launchChromium(shared),
    serve(async (path, _request, response) => files.has(path) && response.setHeader("content-type", "text/javascript").end(files.get(path))),
  ]);
  shared.defer(site.close);
  const page = await browser.newPage({ viewport: { width: 900, height: 640 } });
  await page.goto(site.url);
  const adminOf = (bucket) => new Store({ bucket, endpoints: node.url, token: node.adminKey });

  return async ({ scope, name }) => {
    const [link, complaints] = [await Link.open(scope, node.port), []];
    const users = Object.fromEntries(["ann", "bob"].map((user) => {
      return [user, { token: node.issuer.token(`${user}-${name}`), folder: `users/${user}-${name}/` }];
    }));
    scope.defer(async () => {
      await page.goto(site.url);
      for (const event of ["pageerror", "console"]) page.removeAllListeners(event);
    });
    page.on("pageerror", (error) => complaints.push(error.stack));
    page.on("console", (line) => {
      if (["error", "warning"].includes(line.type()) && !REQUEST_NOISE.test(line.text())) complaints.push(line.text());
    });
    return {
      ...users,
      node,
      link,
      page,
      react,
      complaints,
      adminOf,
      admin: adminOf(BUCKET),
      /** How often the page has called `signer`, `usage` or `watch`. Requests are not counted, since a slow one is repeated. */
      count: (method) => page.evaluate((method) => calls[method], method),
      screenshot: (file) => screenshots && page.screenshot({ path: join(screenshots, `${file}.png`) }),
      /** Fills the page, whose globals are the exports of `entry`, `ann`, `bob`, `newStore` and Ann's `store`. */
      async load(entry) {
        const path = `/${react}/${entry}`;
        if (!bundles.has(path)) bundles.set(path, await bundle(entry, { react }));
        const { script, style } = bundles.get(path);
        files.set(path, script);
        if (style) await page.addStyleTag({ content: style });
        await page.evaluate(installGlobals, { path, users, defaults: { bucket: BUCKET, endpoints: link.url, endpointsOnly: true } });
      },
    };
  };
}

async function installGlobals({ path, users, defaults }) {
  const { Store } = await import(`${location.origin}/dist/browser.js`);
  const calls = { signer: 0, usage: 0, watch: 0 };
  const newStore = (options) => {
    const store = new Store({ ...defaults, ...options });
    for (const method of Object.keys(calls)) {
      store[method] = (...args) => {
        calls[method] += 1;
        return Store.prototype[method].apply(store, args);
      };
    }
    return store;
  };
  document.body.replaceChildren();
  Object.assign(globalThis, await import(path), users, { calls, newStore, store: newStore({ token: users.ann.token }) });
}
