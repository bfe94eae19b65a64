// One path through the console of a secured node, in WebKit. client-wasm/page/test covers each view in Chromium.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { MIB, Server } from "../harness/server.mjs";
import { launchWebKit } from "../harness/webkit.mjs";
import { noise } from "../images/pictures.mjs";

/** A folder for a screenshot after each step. */
const SHOTS = process.env.HOLDFAST_SHOTS;
const NOTES = "Grüße <b>from</b> WebKit";

test("the console in WebKit", async (t) => {
  const scope = Scope.of(t);
  const secrets = await createSecrets(scope);
  const node = await Server.start(scope, "node", { secrets });
  const browser = await launchWebKit(scope);
  const page = await browser.newPage();
  const tab = new ConsoleTab(t, page);
  const files = {
    "notes.txt": Buffer.from(NOTES),
    "picture.png": await noise(1200, 600).png().toBuffer(),
    "large.bin": randomBytes(5 * MIB + 1),
  };

  await tab.step("a key signs in", async () => {
    await page.goto(node.url);
    await page.evaluate(recordProblems);
    await tab.fill("Access key or JWT", secrets.adminKey);
    await tab.click("Sign in");
    await tab.sees("No buckets yet");
  });

  await tab.step("a new bucket is empty", async () => {
    await tab.click("New bucket");
    await tab.fill("Name", "media");
    await tab.click("Create bucket");
    await tab.sees("This folder is empty");
  });

  await tab.step("picked files are stored and listed", async () => {
    for (const [name, bytes] of Object.entries(files)) await writeFile(join(scope.folder, name), bytes);
    const picker = await tab.field("Files to upload");
    await picker.setInputFiles(Object.keys(files).map((name) => join(scope.folder, name)));
    await tab.sees("0 folders, 3 files");
    await tab.click("Dismiss");
    for (const [name, bytes] of Object.entries(files)) {
      const stored = await node.object("GET", `media/${name}`);
      assert(stored.bytes.equals(bytes), `${name} differs`);
    }
  });

  await tab.step("another client's write appears", async () => {
    await node.put("media/inbox/new.txt", "new");
    await tab.sees("1 folder, 3 files");
  });

  await tab.step("text and a resized picture have previews", async () => {
    await tab.open("notes.txt");
    const preview = await tab.field("Preview");
    assert.equal(await preview.property("value"), NOTES);
    await tab.open("picture.png");
    await page.waitForXPath('//img[@alt="picture.png"]');
    const width = await page.evaluate(async () => {
      const image = document.querySelector('img[alt="picture.png"]');
      await image.decode();
      return image.naturalWidth;
    });
    assert.equal(width, 800);
  });

  await tab.step("a share link opens the file in another window", async () => {
    await tab.open("notes.txt");
    await tab.field("Preview");
    await tab.click("Share");
    await tab.click("Create link");
    const link = await tab.field("Link");
    const url = await link.property("value");
    const other = await browser.newPage();
    await other.goto(url);
    assert.match(await other.evaluate(() => document.body.textContent), /<b>from<\/b> WebKit$/);
    await other.close();
    await tab.click("Done");
  });

  await tab.step("the cluster view shows the node", async () => {
    await tab.click("Cluster");
    await tab.sees("Nodes up");
    await tab.sees("1 of 1");
  });
});

/** Operates the console by its labels. No label may contain a double quote. */
class ConsoleTab {
  #test;
  #page;

  constructor(test, page) {
    this.#test = test;
    this.#page = page;
  }

  /** Steps build on each other, so a failure ends the test. */
  async step(name, body) {
    let hasPassed = false;
    await this.#test.test(name, async (t) => {
      try {
        await body();
        assert.deepEqual(await this.#page.evaluate(() => globalThis.problems), []);
        hasPassed = true;
      } finally {
        if (!hasPassed) t.diagnostic(await this.#page.evaluate(() => document.body.textContent));
        if (SHOTS) await writeFile(join(SHOTS, `webkit-${name.replaceAll(" ", "-")}.png`), await this.#page.screenshot());
      }
    });
    assert(hasPassed, `cannot continue after "${name}"`);
  }

  async click(name) {
    const control = await this.#find(`*[self::button or self::a][normalize-space()="${name}" or @aria-label="${name}"]`);
    await control.click();
  }

  async open(fileName) {
    const cell = await this.#find(`*[@role="gridcell"][normalize-space()="${fileName}"]`);
    await cell.click();
  }

  field(label) {
    return this.#find(`*[@aria-label="${label}" or @id=//label[normalize-space()="${label}"]/@for]`);
  }

  async fill(label, text) {
    const field = await this.field(label);
    await field.type(text);
  }

  sees(text) {
    return this.#find(`*[contains(normalize-space(), "${text}")]`);
  }

  /** Looks in the open dialog, or else in the page. */
  #find(step) {
    return this.#page.waitForXPath(`(//body | //dialog[@open])[last()]//${step}`);
  }
}

/** Runs in the page. WebDriver does not report a page's errors. */
function recordProblems() {
  globalThis.problems = [];
  addEventListener("error", ({ message }) => problems.push(message));
  addEventListener("unhandledrejection", ({ reason }) => problems.push(String(reason)));
  addEventListener("securitypolicyviolation", ({ violatedDirective, blockedURI }) => problems.push(`${violatedDirective}: ${blockedURI}`));
}
