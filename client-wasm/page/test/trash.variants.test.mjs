// A purge from the trash removes only what its dialog has counted.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, initSecrets, startNode } from "./nodes.mjs";

test("emptying the trash keeps later deletes", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const store = new Store({ endpoints: node.url, bucket: "docs", token });
  await store.buckets.create("docs", { trash: "30d" });
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  /** @param {string[]} keys */
  async function putAndDelete(keys) {
    await store.putMany(keys.map((key) => ({ key, body: "x" })));
    await store.deleteMany(keys);
  }
  async function trashedKeys() {
    const keys = [];
    for await (const { key } of store.trash.list()) keys.push(key);
    return keys;
  }

  await tab.step("a file that was deleted, or written and deleted again, after the listing stays", async () => {
    await putAndDelete(["seen", "reused"]);
    await tab.page.goto(`${url}#/trash/docs`);
    await tab.field("Access key or JWT").fill(token);
    await tab.click("Sign in");
    await tab.field("seen").waitFor();
    await putAndDelete(["late", "reused"]);
    await tab.click("Empty trash");
    await tab.sees("Empty the trash of 2 files?");
    await tab.click("Empty trash");
    await tab.sees('"reused" has changed since it was listed');
    await tab.confirm("Close");
    assert.deepEqual(await trashedKeys(), ["late", "reused"]);
  });

  await tab.step("a trash that is longer than the table is counted first", async () => {
    await putAndDelete(Array.from({ length: 210 }, (_, number) => `many/${number}`));
    await tab.click("Refresh");
    await tab.sees("Showing the first 200");
    await tab.click("Empty trash");
    await tab.sees("Empty the trash of 212 files?");
    await putAndDelete(["last"]);
    await tab.confirm("Empty trash");
    assert.deepEqual(await trashedKeys(), ["last"]);
  });
});
