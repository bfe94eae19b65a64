// Starts Chromium and Firefox, which resolve no outside names. Their pages share `goto`, `evaluate` and `close`.

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";

const require = createRequire(new URL("../../client-wasm/js/package.json", import.meta.url));

/** Chromium maps it to loopback, but neither it nor the package can tell: a page from there is not a secure context. */
export const REMOTE = "holdfast.test";

/**
 * Even headless, each window would load its address bar's popups and a spare renderer, which takes a second of CPU. The flag
 * replaces Playwright's own, so the rest repeats those of its entries that affect pages.
 */
const DISABLED_FEATURES = [
  "WebUIOmniboxPopup",
  "WebUIOmniboxAimPopup",
  "SpareRendererForSitePerProcess",
  "AimEnabled",
  "AvoidCorsURLLoaderRestartOnRedirect",
  "AvoidUnnecessaryBeforeUnloadCheckSync",
  "DestroyProfileOnBrowserClose",
  "HttpsFirstBalancedModeAutoEnable",
  "HttpsUpgrades",
  "LensOverlay",
  "MediaRouter",
  "NetworkTimeServiceQuerying",
  "OptimizationHints",
  "PaintHolding",
  "PreconnectToSearch",
  "ThirdPartyStoragePartitioning",
  "Translate",
];

const CHROMIUM_FLAGS = [
  "--no-proxy-server",
  "--disable-gpu",
  "--disable-quic",
  `--disable-features=${DISABLED_FEATURES}`,
  `--host-resolver-rules=MAP ${REMOTE} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost`,
];

/** Only ends a wait that hangs. The drivers' default of 30 s is too short for a busy machine. */
const WAIT_MS = 120_000;

/** Uses `$CHROMIUM`, or looks on the PATH. @param {string[]} flags */
export async function launchChromium(scope, flags = []) {
  const executablePath = process.env.CHROMIUM ?? find("chromium", "chromium-browser", "google-chrome");
  const browser = await require("playwright-core").chromium.launch({ executablePath, args: [...CHROMIUM_FLAGS, ...flags] });
  scope.defer(() => browser.close());
  return browser.on("context", (context) => context.setDefaultTimeout(WAIT_MS));
}

/** Uses `$FIREFOX`, or looks on the PATH. Playwright drives only a Firefox of its own. */
export async function launchFirefox(scope) {
  const executablePath = process.env.FIREFOX ?? find("firefox-esr", "firefox");
  const extraPrefsFirefox = { "network.dns.disabled": true, "network.proxy.type": 0 };
  const browser = await require("puppeteer-core").launch({ browser: "firefox", executablePath, extraPrefsFirefox, timeout: WAIT_MS });
  scope.defer(() => browser.close());
  return browser;
}

function find(...names) {
  const found = process.env.PATH.split(delimiter).flatMap((folder) => names.map((name) => join(folder, name))).find(existsSync);
  if (!found) throw new Error(`${names[0]} is not on the PATH`);
  return found;
}
