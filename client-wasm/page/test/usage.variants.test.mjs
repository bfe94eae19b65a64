// The Quotas view, with more users' folders than the console reads at once.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Store } from "../../js/dist/inline.js";
import { openTab, reviews } from "./browser.mjs";
import { full } from "./harness.mjs";
import { consoleUrl, initSecrets, startNode } from "./nodes.mjs";

const FOLDERS = full ? 5_000 : 520;
/** @param {number} at */
const folderAt = (at) => `users/${String(at).padStart(4, "0")}/`;

reviews.wanted = /./;

test(`usage of ${FOLDERS} folders`, async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const store = new Store({ endpoints: node.url, bucket: "photos", token });
  const keys = [...Array.from({ length: FOLDERS }, (_, at) => `${folderAt(at)}a`), "teams/red/ann/inbox/a"];
  assert((await store.putMany(keys.map((key) => ({ key, body: "a" })))).every(({ ok }) => ok));
  await store.put(`${folderAt(510)}b`, new Uint8Array(899 << 10));
  await store.buckets.configure("photos", {
    allow: ["users/{sub}/", "teams/{team}/{sub}/inbox/", "unused/{sub}/"].map((prefix) => ({
      prefix,
      verbs: ["create"],
      quota: "1Mi",
    })),
  });
  const tab = await openTab(t);
  const { page } = tab;
  let reads = 0;
  page.on("request", (request) => {
    reads += Number(request.url().endsWith("Usage/Get"));
  });
  /** @param {RegExp} name */
  const row = (name) => page.getByRole("row", { name }).waitFor();
  /** @param {string} prefix */
  const find = async (prefix) => {
    await tab.field("Prefix").fill(prefix);
    await tab.click("Find");
  };

  await tab.step("the first folders are read, and more on demand", async () => {
    await page.goto(`${await consoleUrl(t, node.url)}#/quotas/photos`);
    await tab.field("Access key or JWT").fill(token);
    await tab.press("Enter");
    await tab.sees("The 200 fullest of the first 502 prefixes");
    const firstReads = reads;
    assert(firstReads >= 502, `${firstReads} counters were read`);
    await tab.click("Check 500 more");
    await row(/users\/0510\/.*900 KiB of 1 MiB/);
    // Not exact, because a slow request is hedged.
    assert(reads - firstReads < Math.min(FOLDERS, 1_000), "the first folders were read again");
  });

  await tab.step("a search finds any folder, also below several placeholders", async () => {
    await find("teams/red/a");
    await row(/teams\/red\/ann\/inbox\/.*1 KiB of 1 MiB/);
    await find("nothing/");
    await tab.sees("No quota under this prefix");
    await find("users/051");
    await row(/users\/0519\//);
    await tab.review("quotas-search");
    await store.put(`${folderAt(519)}b`, new Uint8Array(2 << 10));
    await tab.click("Refresh");
    await row(/users\/0519\/.*3 KiB of 1 MiB/);
  });
});
