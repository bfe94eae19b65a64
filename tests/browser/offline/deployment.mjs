// Three open nodes, a Chromium, and pages that reach the nodes through links.

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { launchChromium } from "../../harness/browsers.mjs";
import { startCluster } from "../../harness/cluster.mjs";
import { Link } from "../../harness/link.mjs";
import { binary } from "../../harness/settings.mjs";
import { serve } from "../serve.mjs";

/** Resolves to a function that gives one scenario its own bucket, links and browser context. */
export async function deploy(shared) {
  const [nodes, browser, site] = await Promise.all([
    startCluster(shared, binary, () => ["--registry-dir=registry"]),
    launchChromium(shared),
    serve(),
  ]);
  shared.defer(site.close);
  return async ({ scope, name: bucket }) => {
    const links = await Promise.all(nodes.map((node) => Link.open(scope, Number(new URL(node.url).port))));
    const context = await browser.newContext();
    scope.defer(() => context.close());
    return {
      links,
      context,
      /** Bypasses the links. */
      direct: new Store({ bucket, endpoints: nodes.map((node) => node.url), endpointsOnly: true }),
      /** Opens a tab with the globals `store`, `newStore`, `states`, `ended` and `setHidden`. */
      async open({ host = "127.0.0.1", through = links } = {}) {
        const page = await context.newPage();
        const at = (url) => url.replace("127.0.0.1", host);
        await page.goto(at(site.url));
        await page.evaluate(installGlobals, { bucket, endpoints: through.map((link) => at(link.url)), endpointsOnly: true });
        return page;
      },
    };
  };
}

async function installGlobals(defaults) {
  const { Store } = await import(`${location.origin}/dist/browser.js`);
  const newStore = (options) => new Store({ ...defaults, ...options });
  const [store, states] = [newStore(), []];
  store.connection?.subscribe((state) => states.push(state));
  Object.assign(globalThis, {
    defaults,
    store,
    newStore,
    states,
    ended: (call) => call.then(() => ({ code: "ok" }), ({ code, name, message, attempts, hint }) => ({ code, name, message, attempts, hint })),
    /** A headless browser shows all its tabs. */
    setHidden(isHidden) {
      Object.defineProperty(document, "visibilityState", { value: isHidden ? "hidden" : "visible", configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    },
  });
}
