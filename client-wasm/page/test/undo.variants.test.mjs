// Undo and Undelete bring back the version that the user saw, or say that they did not.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, initSecrets, startNode, until } from "./nodes.mjs";

test("an undo reports no success for a version that it did not bring back", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const store = new Store({ endpoints: node.url, bucket: "docs", token });
  await store.buckets.create("docs", { trash: "30d" });
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  /** @param {string} key */
  async function putAndDelete(key, body = "theirs") {
    await store.put(key, body);
    await store.delete(key);
  }
  async function liveKeys() {
    const keys = [];
    for await (const { objects } of store.list("").pages()) keys.push(...objects.map(({ key }) => key));
    return keys;
  }

  await tab.step("Undo skips files that were written and deleted again, also in a folder", async () => {
    await store.putMany(["a.txt", "b.txt", "deep/c.txt", "deep/d.txt"].map((key) => ({ key, body: "mine" })));
    await page.goto(`${url}#/files/docs`);
    await tab.signIn(token);
    for (const name of ["a.txt", "b.txt", "deep"]) await tab.field(`Select ${name}`).click();
    await tab.click("Delete");
    await tab.confirm("Delete");
    await putAndDelete("a.txt");
    await putAndDelete("deep/c.txt");
    await tab.click("Undo");
    await tab.sees(/2 files could not be undeleted.*has changed since it was listed, and stays in the trash/);
    await tab.sees("2 files put back");
    assert.deepEqual(await liveKeys(), ["b.txt", "deep/d.txt"]);
  });

  await tab.step("Undelete skips a stale row, and works on the refreshed one", async () => {
    await tab.click("Trash", "link");
    await tab.field("a.txt").waitFor();
    await putAndDelete("a.txt", "third");
    await tab.click("Undelete a.txt");
    await tab.sees('"a.txt" has changed since it was listed');
    assert.deepEqual(await liveKeys(), ["b.txt", "deep/d.txt"]);
    await tab.click("Undelete a.txt");
    await tab.sees("1 file undeleted");
    assert.equal(await (await store.get("a.txt")).text(), "third");
  });

  await tab.step("a write between the check and the undelete is reported", async () => {
    /** @param {import("playwright-core").Route} route */
    const writeFirst = (route) => putAndDelete("deep/c.txt", "late").then(() => route.continue());
    await page.route("**/holdfast.v1.Versions/Undelete*", writeFirst, { times: 1 });
    await tab.click("Undelete deep/c.txt");
    await tab.sees('"deep/c.txt" changed during the undelete, and another version came back instead');
  });

  await tab.step("a restore to a time, and its undo, count the files whose version is gone", async () => {
    await store.putMany(["site/kept", "site/gone"].map((key) => ({ key, body: "old" })));
    const time = Math.ceil((Number((await store.put("site/same", "old")).modified) + 1) / 1_000) * 1_000;
    await until(() => Date.now() > time);
    await store.putMany(["site/kept", "site/gone"].map((key) => ({ key, body: "new" })));
    await store.trash.purge("site/gone");
    await page.goto(`${url}#/files/docs?prefix=site/`);
    await tab.click("Restore to a time");
    const localTime = new Date(time - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
    await tab.field("Local time").fill(localTime.replace(/:00$/, ""));
    await tab.click("Preview changes");
    await tab.confirm("Restore");
    await tab.sees("1 file changed. 1 file could not be restored");
    await store.trash.purge("site/kept");
    await tab.click("Undo");
    await page.getByRole("alert").getByText("1 file could not be restored: the version of that time is no longer kept").waitFor();
  });

  await tab.step("History neither restores nor purges a write that has taken over the id null", async () => {
    /** @param {string} body */
    async function replaceNullVersion(body) {
      await store.buckets.configure("docs", 'versioning = "suspended"');
      await store.put("reused", body);
      await store.buckets.configure("docs", 'versioning = "enabled"');
      await store.delete("reused");
    }
    await replaceNullVersion("mine");
    await page.goto(`${url}#/trash/docs?prefix=reused`);
    await tab.click("History of reused");
    await tab.sees("4 B");
    await replaceNullVersion("theirs");
    await tab.click("Restore");
    await tab.sees("A later write has replaced this version");
    await tab.sees("6 B");
    assert(!(await liveKeys()).includes("reused"));

    await page.getByRole("listitem").filter({ hasText: "6 B" }).getByRole("button", { name: "Purge this version" }).click();
    await replaceNullVersion("third");
    await tab.click("Purge");
    await tab.sees("A later write has replaced this version");
    assert.equal(await (await store.versions.get("reused", "null")).text(), "third");
  });
});
