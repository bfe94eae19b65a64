// Opens the console, and operates it by roles and labels as a user does.

import assert from "node:assert/strict";
import { join } from "node:path";
import { launchChromium, Scope } from "./harness.mjs";

/** A folder for screenshots of every view in light, dark and phone width. */
const SHOTS = process.env.HOLDFAST_SHOTS;
const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 375, height: 800 };

/** Reviews are costly, so the gate has only that of the main view. reviews.variants.test.mjs has all. */
export const reviews = { wanted: SHOTS ? /./ : /^files$/ };

/** @param {import("node:test").TestContext} t */
export async function openTab(t) {
  const browser = await launchChromium(Scope.of(t));
  const context = await browser.newContext({ viewport: DESKTOP, reducedMotion: "reduce" });
  return new Tab(t, await context.newPage());
}

class Tab {
  /** @type {string[]} */
  #problems = [];
  #test;

  /** @param {import("node:test").TestContext} t @param {import("playwright-core").Page} page */
  constructor(t, page) {
    this.#test = t;
    this.page = page;
    page.on("pageerror", (error) => this.#problems.push(error.message));
    page.on("console", (line) => /Content.Security.Policy/i.test(line.text()) && this.#problems.push(line.text()));
    page.on("dialog", (dialog) => dialog.accept());
  }

  /** Steps build on each other, so an exception ends the test.
   * @param {string} name @param {() => Promise<void>} body */
  async step(name, body) {
    let hasThrown = false;
    await this.#test.test(name, async (t) => {
      await body().catch(async (error) => {
        hasThrown = true;
        t.diagnostic((await this.page.innerText("body")).replace(/\s+/g, " "));
        throw error;
      });
      assert.deepEqual(this.#problems.splice(0), []);
    });
    assert(!hasThrown, `cannot continue after "${name}"`);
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
    if (!reviews.wanted.test(name)) return;
    const { default: axe } = await import("axe-core");
    const { page } = this;
    /** @param {string} variant */
    const shoot = (variant) =>
      SHOTS && page.screenshot({ path: join(SHOTS, `${name}-${variant}.png`) });
    await page.setViewportSize({ ...PHONE, height: 2 * height - DESKTOP.height });
    const overflows = await page
      .locator("html, main, dialog, .card")
      .evaluateAll((all) => all.some((each) => each.scrollWidth > each.clientWidth));
    if (overflows) this.#problems.push(`${name} is too wide for a phone`);
    await shoot("phone");
    await page.setViewportSize({ ...DESKTOP, height });
    if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
    for (const colorScheme of /** @type {("dark" | "light")[]} */ (SHOTS ? ["dark", "light"] : ["light"])) {
      await page.emulateMedia({ colorScheme });
      await shoot(colorScheme);
      /** @type {import("axe-core").Result[]} */
      const violations = await page.evaluate(
        "axe.run({ runOnly: ['wcag2a', 'wcag2aa'], resultTypes: ['violations'], preload: false }).then((result) => result.violations)",
      );
      this.#problems.push(...violations.map(({ id, nodes }) => `${name}, ${colorScheme}: ${id} at ${nodes[0]?.html}`));
    }
    await page.setViewportSize(DESKTOP);
  }
}
