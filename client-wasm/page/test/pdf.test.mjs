// The PDF preview. pdf.variants.test.mjs has the files that cannot be shown.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, startNode } from "./nodes.mjs";
import { BLUE, colourOf, pdfOf, RED } from "./pdf-files.mjs";

test("a folder with a PDF and folder markers", async (t) => {
  const node = await startNode(t);
  const store = new Store({ endpoints: node.url, bucket: "docs" });
  await store.buckets.create("docs", 'trash = "30d"');
  await store.put("work/report.pdf", pdfOf([RED, BLUE]), { contentType: "application/pdf" });
  await store.putMany(["work/", "work/empty/"].map((key) => ({ key, body: "" })));
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  let requested = "";
  page.on("request", (request) => {
    requested += `${request.url()}\n`;
  });
  page.on("dialog", (dialog) => assert.fail(`a script has shown "${dialog.message()}"`));

  await tab.step("pages are drawn on a canvas, by scripts that load on demand", async () => {
    await page.goto(`${url}#/files/docs?prefix=work/`);
    await tab.file("report.pdf").waitFor();
    assert.doesNotMatch(requested, /pdf(-worker)?\.js/);
    await tab.file("report.pdf").click();
    assert.deepEqual(await colourOf(tab.front, "Page 1 of report.pdf"), RED);
    await tab.review("pdf");
    await tab.click("Enlarge");
    await tab.click("Next page");
    assert.deepEqual(await colourOf(tab.front, "Page 2 of report.pdf"), BLUE);
    await tab.review("pdf-enlarged");
    await tab.confirm("Close");
    assert.equal(await page.locator("iframe, object, embed").count(), 0);
    assert.doesNotMatch(requested, /^blob:/m);
  });

  await tab.step("a folder marker is not counted as a file", async () => {
    await tab.sees(/^1 folder, 1 file$/);
    await tab.click("docs", "link");
    await tab.field("Select work").click();
    await tab.click("Download selection");
    await tab.sees(/^1 file, /);
    await tab.confirm("Cancel");
    await tab.click("Delete");
    await tab.confirm("Delete");
    await tab.sees("1 file and 2 folder markers moved to the trash");
    await tab.click("Undo");
    await tab.sees("Undone: 1 file and 2 folder markers put back");
  });
});
