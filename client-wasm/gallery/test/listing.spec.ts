/** The grid and the list, their order, and selecting with a mouse, a keyboard and a finger. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import type { Page } from "playwright-core";

import { button, card, downloaded, loaded, screenshot, select, shows, told } from "./browser.ts";
import { DriveFixture } from "./drive-fixture.ts";
import { landscape } from "./photos.ts";

const LETTERS = { "Docs/z.txt": "zebra", "a.txt": "ant", "b.txt": "bee", "c.txt": "cat", "d.txt": "dog", "e.txt": "eel", "f.txt": "fox", "g.txt": "gnu" };
const PHONE = { viewport: { width: 390, height: 780 }, hasTouch: true, isMobile: true };

function hasSelected(page: Page, names: readonly string[]): Promise<void> {
  return shows(page, names, '[data-selected="true"] .name');
}

describe("the drive's listing", { timeout: 300_000 }, () => {
  const drive = new DriveFixture();

  test("names are in natural order, and the list sorts by each column and is remembered", async () => {
    const files = {
      "Week 10/a.txt": "a",
      "Week 2/a.txt": "a",
      "scan 10.jpg": await landscape(3, 900),
      "Budget.xls": "x".repeat(3_000),
      "scan 9.jpg": await landscape(8),
      "a long name that says what was agreed at the meeting.txt": "yes",
      "Report.pdf": "x".repeat(500),
    };
    const long = "a long name that says what was agreed at the meeting.txt";
    const { page } = await drive.signIn("sorter", { files });
    await shows(page, ["Week 2", "Week 10", long, "Budget.xls", "Report.pdf", "scan 9.jpg", "scan 10.jpg"]);
    await loaded(card(page, "scan 10").locator("img"));
    await screenshot(page, "grid");

    await button(page, "List view").click();
    await screenshot(page, "list");
    assert.equal(await card(page, "Budget").locator(".size").innerText(), "2.9 KiB");
    assert.match(await card(page, "Budget").locator(".modified").innerText(), /^\w{3} \d+, \d{4}$/);
    await button(page, "Name").click();
    await shows(page, ["Week 10", "Week 2", "scan 10.jpg", "scan 9.jpg", "Report.pdf", "Budget.xls", long]);
    await button(page, "Modified").click();
    await shows(page, ["Week 2", "Week 10", "Report.pdf", long, "scan 9.jpg", "Budget.xls", "scan 10.jpg"]);
    await page.getByLabel("Sort by").selectOption("Size");
    await button(page, "Reverse the order").click();
    await page.reload();
    await shows(page, ["Week 2", "Week 10", long, "Report.pdf", "Budget.xls", "scan 9.jpg", "scan 10.jpg"]);
    assert.equal(await button(page, "List view").getAttribute("aria-pressed"), "true");
  });

  test("a mouse selects items and ranges, which download as one archive", async () => {
    const { page } = await drive.signIn("mouse", { files: LETTERS });
    await card(page, "c.txt").click({ modifiers: ["Control"] });
    await card(page, "f.txt").click({ modifiers: ["Shift"] });
    await hasSelected(page, ["c.txt", "d.txt", "e.txt", "f.txt"]);
    await card(page, "b.txt").click({ modifiers: ["Shift"] });
    await hasSelected(page, ["b.txt", "c.txt"]);
    await page.getByRole("link", { name: "Docs" }).click();
    await hasSelected(page, ["Docs", "b.txt", "c.txt"]);
    await screenshot(page, "selection");

    const { name, bytes } = await downloaded(button(page.getByLabel("Selection", { exact: true }), "Download as ZIP"));
    assert.equal(name, "My files.zip");
    assert.deepEqual(["Docs/z.txt", "zebra", "bee", "cat", "a.txt", "d.txt"].filter((part) => bytes.includes(part)), ["Docs/z.txt", "zebra", "bee", "cat"]);

    await button(page, "Clear the selection").click();
    await select(page, "e.txt");
    await page.getByLabel("Select g.txt").click({ modifiers: ["Shift"] });
    await hasSelected(page, ["e.txt", "f.txt", "g.txt"]);
  });

  test("a keyboard moves through the grid, selects, opens and deletes", async () => {
    const { page, account } = await drive.signIn("keyboard", { files: LETTERS });
    const press = async (...keys: string[]) => {
      for (const key of keys) await page.keyboard.press(key);
    };
    await page.getByRole("link", { name: "Docs" }).focus();
    // Five tiles fit in a row.
    await press("ArrowDown", "ArrowRight", "ArrowDown", "Space");
    await hasSelected(page, ["g.txt"]);
    await press("Enter");
    await page.getByText("gnu").waitFor();
    await press("Delete", "Escape");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await press("Control+a");
    await page.getByText("8 selected").waitFor();
    await press("Escape", "Home", "ArrowRight", "Shift+ArrowRight", "Shift+ArrowRight", "Shift+ArrowLeft");
    await hasSelected(page, ["a.txt", "b.txt"]);
    await screenshot(page, "keyboard");

    await page.getByLabel("Search").press("Backspace");
    await hasSelected(page, ["a.txt", "b.txt"]);
    await card(page, "a.txt").getByRole("button").press("Delete");
    await told(page, "Moved 2 items to the trash.");
    assert.deepEqual(await account.read("a.txt", "b.txt", "c.txt", "g.txt"), [null, null, "cat", "gnu"]);
    await button(page, "Undo").click();
    await shows(page, ["Docs", "a.txt", "b.txt", "c.txt", "d.txt", "e.txt", "f.txt", "g.txt"]);
    await hasSelected(page, []);
  });

  test("a finger opens with a tap, and selects with a long press and further taps", async () => {
    const { page } = await drive.signIn("finger", { files: LETTERS, device: PHONE });
    await card(page, "a.txt").tap();
    await page.getByText("ant", { exact: true }).waitFor();
    await button(page, "Close").tap();

    const box = await card(page, "b.txt").boundingBox();
    assert(box);
    const input = await page.context().newCDPSession(page);
    await input.send("Input.dispatchTouchEvent", { type: "touchStart", touchPoints: [{ x: box.x + 40, y: box.y + 80 }] });
    await hasSelected(page, ["b.txt"]);
    await input.send("Input.dispatchTouchEvent", { type: "touchEnd", touchPoints: [] });
    await screenshot(page, "touch");
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), PHONE.viewport.width);
    await card(page, "a.txt").tap();
    await page.getByRole("link", { name: "Docs" }).tap();
    await hasSelected(page, ["Docs", "a.txt", "b.txt"]);
    assert.equal(await page.getByRole("dialog").count(), 0);
  });
});
