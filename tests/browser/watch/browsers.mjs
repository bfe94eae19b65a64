// Starts Chromium and Firefox. Their pages share `goto`, `evaluate` and `close`.

import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { delimiter, join } from "node:path";

import { playwright } from "../serve.mjs";

/** Uses `$CHROMIUM`, or looks on the PATH. */
export async function launchChromium(scope, flags = []) {
  const browser = await playwright.chromium.launch({ executablePath: process.env.CHROMIUM ?? find("chromium"), args: ["--no-proxy-server", ...flags] });
  scope.defer(() => browser.close());
  return browser;
}

/** Uses `$FIREFOX`, or looks on the PATH. Playwright drives only a Firefox of its own. */
export async function launchFirefox(scope) {
  const puppeteer = createRequire(new URL("../../../client-wasm/js/package.json", import.meta.url))("puppeteer-core");
  const browser = await puppeteer.launch({ browser: "firefox", executablePath: process.env.FIREFOX ?? find("firefox-esr", "firefox") });
  scope.defer(() => browser.close());
  return browser;
}

function find(...names) {
  const found = process.env.PATH.split(delimiter).flatMap((folder) => names.map((name) => join(folder, name))).find(existsSync);
  if (!found) throw new Error(`${names[0]} is not on the PATH`);
  return found;
}
