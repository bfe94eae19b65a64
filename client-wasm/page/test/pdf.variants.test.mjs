// PDFs that the console cannot show, or only in part, and the preview's scripts after an upgrade.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, startNode, until } from "./nodes.mjs";
import { BLUE, colourOf, ENCRYPTION, NAMED_JAPANESE_FONT, pdfOf, RED, SYMBOL_FONT } from "./pdf-files.mjs";

test("the limits of the PDF preview", async (t) => {
  const node = await startNode(t);
  const store = new Store({ endpoints: node.url, bucket: "docs" });
  await store.buckets.create("docs", 'trash = "30d"');
  const files = {
    "plain.pdf": pdfOf([RED]),
    "symbols.pdf": pdfOf([RED], { font: SYMBOL_FONT }),
    "cut.pdf": pdfOf([RED]).slice(0, 90),
    "page.pdf": "<script>window.ran = true</script>",
    "locked.pdf": pdfOf([RED], { trailer: ENCRYPTION }),
    "japanese.pdf": pdfOf([RED], { font: NAMED_JAPANESE_FONT }),
    "huge.pdf": new Uint8Array((32 << 20) + 1),
  };
  for (const [key, body] of Object.entries(files)) await store.put(key, body, { contentType: "application/pdf" });
  await store.put("plain.pdf", pdfOf([BLUE]), { contentType: "application/octet-stream" });
  const url = await consoleUrl(t, node.url, "/storage/");
  const tab = await openTab(t);
  const { page } = tab;
  /** @param {string} name */
  const open = async (name) => {
    await tab.press("Escape");
    await page.getByRole("region", { name: "File details" }).waitFor({ state: "detached" });
    await tab.file(name).click();
  };

  await tab.step("a tab that has outlived an upgrade says so, and one that was offline tries again", async () => {
    await page.goto(`${url}#/files/docs`);
    const scripts = /\/v-\w+\/pdf(-worker)?\.js/;
    await page.context().route(scripts, (route) => route.continue({ url: route.request().url().replace(/v-\w+/, "v-0000000000000000") }));
    await open("plain.pdf");
    await tab.sees(/was upgraded.*Reload the page/);
    await page.context().route(scripts, (route) => route.abort());
    await open("plain.pdf");
    await tab.sees("Check the connection");
    await page.context().unroute(scripts);
    await open("plain.pdf");
    assert.deepEqual(await colourOf(tab.front, "Page 1 of plain.pdf"), BLUE);
  });

  await tab.step("an earlier version has a preview too", async () => {
    await tab.click("History");
    await page.getByRole("button", { name: /^Preview/ }).last().click();
    assert.deepEqual(await colourOf(tab.front, "Page 1 of plain.pdf"), RED);
  });

  await tab.step("a document's fonts and its worker end with its preview", async () => {
    const countFonts = () => page.evaluate(() => document.fonts.size);
    await open("symbols.pdf");
    assert.deepEqual(await colourOf(tab.front, "Page 1 of symbols.pdf"), RED);
    assert.notEqual(await countFonts(), 0);
    await tab.click("Close details");
    await until(async () => (await countFonts()) === 0 && page.workers().length === 0);
  });

  await tab.step("damaged, encrypted and large files are named as such", async () => {
    const messages = {
      "cut.pdf": "damaged, or is not a PDF",
      "page.pdf": "damaged, or is not a PDF",
      "locked.pdf": "encrypted with a password",
      "japanese.pdf": "Some text is missing",
      "huge.pdf": "No preview of a PDF over 32 MiB",
    };
    for (const [name, message] of Object.entries(messages)) {
      await open(name);
      await tab.sees(message);
      await tab.review(`pdf-${name}`);
    }
    assert.equal(await page.evaluate("window.ran"), undefined);
  });

  await tab.step("a browser that is too old for pdf.js is told so", async () => {
    await page.evaluate("delete ArrayBuffer.prototype.transferToFixedLength");
    await open("plain.pdf");
    await tab.sees("too old for the preview");
  });

  await tab.step("the licenses cover the preview and the sign-in", async () => {
    const licenses = await (await fetch(`${url}_console/licenses.txt`)).text();
    for (const name of ["pdfjs-dist", "core-js", "oidc-client-ts", "pdfjs-dist/wasm/LICENSE_OPENJPEG"]) assert(licenses.includes(`\n${name}\n`), name);
  });
});
