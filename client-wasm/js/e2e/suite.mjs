// Runs checks in a browser, against three open nodes.
//
// The package is loaded from dist/ by a plain <script type=module>, from an origin of its own, so that CORS is in play.

import { launchChromium } from "../../../tests/harness/browsers.mjs";
import { startCluster } from "../../../tests/harness/cluster.mjs";
import { freePort } from "../../../tests/harness/ports.mjs";
import { describeScenarios } from "../../../tests/harness/scenarios.mjs";
import { binary } from "../../../tests/harness/settings.mjs";
import { serve } from "../../../tests/browser/serve.mjs";

const PAGE = `<!doctype html><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; connect-src *; img-src *; media-src *">
<input type="file"><script type="module" src="/expose.js"></script>`;
/** `loadAnew`: the package once more, with nothing that it has kept. `same`: asserts that two values have equal JSON. */
const EXPOSE = `import * as holdfast from "/dist/index.js";
function same(actual, expected, what) {
  const [a, b] = [JSON.stringify(actual), JSON.stringify(expected)];
  if (a !== b) throw new Error(what + ": " + a + " is not " + b);
}
Object.assign(globalThis, { holdfast, same, loadAnew: (name) => import("/dist/index.js?" + name) });`;

const FILES = { "/strict": ["text/html", PAGE], "/expose.js": ["text/javascript", EXPOSE] };

/** The tabs of one context share their storage. */
const chromiumContext = async (scope) => (await launchChromium(scope)).newContext();

export function describePackage(scenarios, launch = chromiumContext) {
  describeScenarios("the package", async (scope) => {
    const nodes = await startCluster(scope, binary, () => ["--registry-dir=registry"]);
    const site = await serve((path, _request, response) => path in FILES && response.setHeader("content-type", FILES[path][0]).end(FILES[path][1]));
    scope.defer(site.close);
    const browser = await launch(scope);
    const openTab = async () => {
      const tab = await browser.newPage();
      await tab.goto(`${site.url}strict`);
      await tab.waitForFunction(() => globalThis.holdfast !== undefined);
      return tab;
    };
    const [tab, endpoints, deadEndpoint] = [await openTab(), nodes.map(({ url }) => url), `http://127.0.0.1:${await freePort()}`];
    let count = 0;
    return () => ({ tab, openTab, facts: { endpoints, deadEndpoint, run: `check ${count++}` } });
  }, scenarios);
}

/** Makes scenarios of functions that run in the page. */
export function inPage(checks) {
  return Object.fromEntries(Object.entries(checks).map(([name, check]) => [name, async ({ tab, facts, note }) => {
    const figures = await tab.evaluate(check, facts);
    if (figures) note(JSON.stringify(figures));
  }]));
}
