// The demo page as a person uses it: drop, see, replace, download, delete; in both colour schemes and on a phone.

import { readFileSync } from "node:fs";

/** A red pixel. */
const PNG = Buffer.from("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mP8z8BQDwAEhQGAhKmMIQAAAABJRU5ErkJggg==", "base64");

/** Throws when something is wrong. Screenshots go to `shots`, if given. */
export async function checkPage(browser, url, shots) {
  const page = await browser.newPage({ viewport: { width: 1200, height: 860 }, colorScheme: "light" });
  const problems = [];
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("console", (message) => /Content.Security.Policy/i.test(message.text()) && problems.push(message.text()));
  // Transitions are ended first: a change of the colour scheme starts some.
  const shot = (name) =>
    shots === undefined
      ? undefined
      : page.screenshot({ path: `${shots}/${name}.png`, fullPage: true, animations: "disabled" });
  const name = `e2e ${Date.now()} "ü" #1 100%?.png`;
  await page.goto(url);
  await page.waitForFunction(() => document.querySelectorAll("#nodes li.up").length > 0);
  const nodes = await page.locator("#nodes li").count();
  await page.locator("#nodes li", { hasText: /holds .+, .+ free/ }).first().waitFor();
  await page.getByText(/of 1024 partitions are whole\. Copies were compared at most/).waitFor();
  // Something is drawn on the ring.
  await page.waitForFunction(() => {
    const ring = document.querySelector("#ring");
    return !ring.hidden && ring.getContext("2d").getImageData(0, 0, ring.width, ring.height).data.some((byte) => byte > 0);
  });

  await page.setInputFiles("#pick", [{ name, mimeType: "image/png", buffer: PNG }]);
  const card = page.locator("#files li").filter({ has: page.locator(".name", { hasText: name }) });
  await card.waitFor();
  await card.locator(".where .letter").first().waitFor();
  await page.waitForFunction(() => [...document.querySelectorAll("#files img")].some((img) => img.naturalWidth > 0));

  await page.setInputFiles("#pick", [{ name, mimeType: "image/png", buffer: PNG }]);
  await page.getByText("Replace it").click();
  const film = `e2e ${Date.now()}.webm`;
  await page.setInputFiles("#pick", [{ name: film, mimeType: "video/webm", buffer: Buffer.alloc(12 << 20, 7) }]);
  const filmCard = page.locator("#files li").filter({ has: page.locator(".name", { hasText: film }) });
  await filmCard.waitFor();
  // The pictures show something that went wrong, too.
  await page.setInputFiles("#pick", [{ name: film, mimeType: "video/webm", buffer: Buffer.alloc(12 << 20, 8) }]);
  await page.getByText("There is a file of this name already").waitFor();
  await shot("wide-light");
  await page.emulateMedia({ colorScheme: "dark" });
  await shot("wide-dark");
  await page.setViewportSize({ width: 390, height: 844 });
  await shot("narrow-dark");
  const wide = await page.evaluate(() => document.documentElement.scrollWidth);
  if (wide > 390) {
    throw new Error(`the page is ${wide} px wide on a phone of 390`);
  }
  await page.emulateMedia({ colorScheme: "light" });
  await shot("narrow-light");
  await page.getByText("Dismiss").click();
  await checkBrokenOff(page, shot);

  const [download] = await Promise.all([page.waitForEvent("download"), card.getByText("Download").click()]);
  if (!readFileSync(await download.path()).equals(PNG)) {
    throw new Error("the download is not what was dropped");
  }
  for (const gone of [card, filmCard]) {
    await gone.getByText("Delete", { exact: true }).click();
    await gone.getByText("Delete for good").click();
    await gone.waitFor({ state: "detached" });
  }
  await page.close();
  if (problems.length > 0) {
    throw new Error(problems.join("; "));
  }
  return { nodes };
}

/** The page is loaded again in the middle of an upload, and tells of it. */
async function checkBrokenOff(page, shot) {
  let chunks = 0;
  // From the seventh on they hang.
  await page.route("**/holdfast.v1.Chunks/Write", (route) => ((chunks += 1) <= 6 ? route.continue() : undefined));
  await page.setInputFiles("#pick", [{ name: "holiday.webm", mimeType: "video/webm", buffer: Buffer.alloc(12 << 20, 9) }]);
  await page.waitForFunction(() => document.querySelector("#uploads progress")?.value >= 0.5);
  await page.waitForTimeout(1_500);
  await page.reload();
  await page.unrouteAll({ behavior: "ignoreErrors" });
  const row = page.locator("#uploads li").filter({ hasText: /holiday.webm.*Broke off/ });
  await row.waitFor();
  await shot("broken-off-narrow");
  await page.setViewportSize({ width: 1200, height: 860 });
  await shot("broken-off-wide");
  await row.getByText("Discard").click();
  await row.waitFor({ state: "detached" });
}
