// Opens the console, and operates it by roles and labels as a user does.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { WAIT_MS } from "./nodes.mjs";
import { options } from "./options.mjs";

const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 375, height: 800 };

/**
 * Even headless, each window would load its address bar's popups, which takes a second of CPU. The flag replaces Playwright's own,
 * so the rest repeats those of its entries that affect pages.
 */
const DISABLED_FEATURES = [
  "WebUIOmniboxPopup",
  "WebUIOmniboxAimPopup",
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

/** @type {Promise<import("playwright-core").Browser> | undefined} */
let browser;

/** A tab with storage of its own, in the browser that all suites share. @param {import("node:test").TestContext} t */
export async function openTab(t) {
  browser ??= launch();
  const context = await (await browser).newContext({ viewport: DESKTOP, reducedMotion: "reduce" });
  t.after(() => context.close());
  context.setDefaultTimeout(WAIT_MS);
  return new Tab(t, await context.newPage());
}

export async function closeBrowser() {
  await (await browser)?.close();
}

function launch() {
  const candidates = (process.env.PATH ?? "")
    .split(delimiter)
    .flatMap((folder) => ["chromium", "chromium-browser", "google-chrome"].map((name) => join(folder, name)));
  const executablePath = options.chromium ?? process.env.CHROMIUM ?? candidates.find(existsSync);
  assert(executablePath, "Chromium was not found: install it, or pass --chromium");
  return chromium.launch({
    executablePath,
    args: ["--disable-gpu", "--disable-quic", "--disable-background-networking", `--disable-features=${DISABLED_FEATURES}`],
  });
}

class Tab {
  /** @type {string[]} */
  #problems = [];
  #hasFailed = false;
  #test;

  /** @param {import("node:test").TestContext} t @param {import("playwright-core").Page} page */
  constructor(t, page) {
    this.#test = t;
    this.page = page;
    page.on("pageerror", (error) => this.#problems.push(error.message));
    page.on("console", (line) => /Content.Security.Policy/i.test(line.text()) && this.#problems.push(line.text()));
    page.on("dialog", (dialog) => dialog.accept());
  }

  /** Steps build on each other, so those after an exception are skipped.
   * @param {string} name @param {() => Promise<void>} body */
  step(name, body) {
    return this.#test.test(name, { skip: this.#hasFailed }, async (t) => {
      await body().catch(async (error) => {
        this.#hasFailed = true;
        t.diagnostic((await this.page.innerText("body")).replace(/\s+/g, " "));
        throw error;
      });
      assert.deepEqual(this.#problems.splice(0), []);
    });
  }

  /** The open dialog, or else the page. */
  get front() {
    return this.page.locator("body, dialog[open]").last();
  }

  /** @param {string} name @param {"button" | "link"} role */
  click(name, role = "button") {
    return this.front.getByRole(role, { name, exact: true }).click();
  }

  /** Clicks a dialog's button, and waits until it closes. @param {string} name */
  async confirm(name) {
    await this.click(name);
    await this.page.getByRole("dialog").waitFor({ state: "detached" });
  }

  /** @param {string} label */
  field(label) {
    return this.front.getByLabel(label, { exact: true });
  }

  /** @param {string | RegExp} text */
  sees(text) {
    return this.front.getByText(text).first().waitFor();
  }

  /** @param {string} name */
  file(name) {
    return this.page.getByRole("gridcell", { name, exact: true });
  }

  /** @param {string} credential */
  async signIn(credential) {
    await this.field("Access key or JWT").fill(credential);
    await this.press("Enter");
  }

  /** @param {string[]} keys */
  async press(...keys) {
    for (const key of keys) await this.page.keyboard.press(key);
  }

  /** Checks that the view is accessible and fits a phone, and saves its screenshots. @param {string} name */
  async review(name, height = DESKTOP.height) {
    const { page } = this;
    /** @param {string} variant */
    const shoot = (variant) =>
      options.shots && page.screenshot({ path: join(options.shots, `${name}-${variant}.png`) });
    await page.setViewportSize({ ...PHONE, height: 2 * height - DESKTOP.height });
    const overflows = await page
      .locator("html, main, dialog, .card")
      .evaluateAll((all) => all.some((each) => each.scrollWidth > each.clientWidth));
    if (overflows) this.#problems.push(`${name} is too wide for a phone`);
    await shoot("phone");
    await page.setViewportSize({ ...DESKTOP, height });
    if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
    for (const colorScheme of /** @type {("dark" | "light")[]} */ (options.shots ? ["dark", "light"] : ["light"])) {
      await page.emulateMedia({ colorScheme });
      await shoot(colorScheme);
      /** @type {axe.Result[]} */
      const violations = await page.evaluate(
        "axe.run({ runOnly: ['wcag2a', 'wcag2aa'], resultTypes: ['violations'], preload: false }).then((result) => result.violations)",
      );
      this.#problems.push(...violations.map(({ id, nodes }) => `${name}, ${colorScheme}: ${id} at ${nodes[0]?.html}`));
    }
    await page.setViewportSize(DESKTOP);
  }
}
