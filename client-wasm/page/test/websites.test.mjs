import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { promisify } from "node:util";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { binary } from "./harness.mjs";
import { consoleUrl, scratch, startNode } from "./nodes.mjs";

const REDIRECTS = "# <b>moved</b>\n/old /new 301\n";

test("the view of websites", async (t) => {
  const node = await startNode(t);
  const store = new Store({ endpoints: node.url, bucket: "www" });
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  /** @param {string[]} args */
  const site = (...args) => promisify(execFile)(binary, ["site", ...args, `--endpoint=${node.url}`], { env: {} });
  /** @param {Record<string, string>} files */
  const deploy = (files) => {
    const folder = mkdtempSync(join(scratch, "site-"));
    for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content);
    return site("deploy", folder, "www", "--fallback=index.html");
  };
  const homePage = async () => text((await once(get(node.url, { headers: { host: "www.localhost" } }), "response"))[0]);
  const readCurrent = async () => (await store.get("current")).json();

  await tab.step("without a site it shows the command, and then the site", async () => {
    await page.goto(`${url}#/websites`);
    await tab.sees("holdfast site deploy dist www");
    await tab.review("websites-empty");
    await deploy({ "index.html": "first" });
    await deploy({ "index.html": "second", _redirects: REDIRECTS });
    await tab.click("Refresh");
    await page.getByRole("row", { name: /Release 2.*Live/ }).waitFor();
    await page.getByRole("row", { name: /Release 1.* 1 5 B Make live/ }).waitFor();
    assert.equal(await page.getByRole("link", { name: "www.localhost" }).getAttribute("href"), url.replace("127.0.0.1", "www.localhost"));
    await tab.sees(/Fallback\s*index\.html/);
    await tab.sees("has no _headers");
    await page.getByText("has _redirects").click();
    assert.equal(await tab.field("_redirects").inputValue(), REDIRECTS);
    await tab.review("websites", 900);
  });

  const { releases } = await readCurrent();
  const [second, first] = releases.map((/** @type {object} */ release) => ({ ...release, later: true }));

  await tab.step("a rollback fails if a deploy has begun since the view was read", async () => {
    await tab.click("Make live: release 1");
    await store.put("current", JSON.stringify({ releases: [second, first], pending: "3-0123456789abcdef", later: [1] }));
    await tab.click("Make live");
    await tab.sees("Another deploy or rollback began meanwhile");
    await tab.confirm("Cancel");
    await tab.sees("deploy of release 3 is pending");
    assert.equal(await homePage(), "second");
  });

  await tab.step("a rollback ends the pending deploy, and keeps fields that it does not know", async () => {
    await tab.click("Make live: release 1");
    await tab.sees("pending deploy of release 3 will fail");
    await tab.review("rollback");
    await tab.confirm("Make live");
    assert.equal(await homePage(), "first");
    assert.deepEqual(await readCurrent(), { releases: [first, second], pending: null, later: [1] });
    assert.match((await site("list", "www", "--json")).stdout, /"live":true[^}]*"release":1\b|"release":1,"live":true/);
    await tab.sees("has no _redirects");
  });

  await tab.step("a release with missing files is refused, and so is a foreign object", async () => {
    await store.delete(`releases/${second.id}/index.html`);
    await tab.click("Make live: release 2");
    await tab.click("Make live");
    await tab.sees("Files of release 2 were deleted");
    await tab.confirm("Cancel");
    assert.deepEqual((await readCurrent()).releases, [first, second]);
    await store.put("current", '{"releases": [null]}');
    await tab.click("Refresh");
    await tab.sees("www/current was not written by a deploy");
  });
});
