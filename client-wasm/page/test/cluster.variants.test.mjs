// The Cluster view of open nodes.

import { test } from "node:test";
import { Store } from "../../js/dist/inline.js";
import { openTab, reviews } from "./browser.mjs";
import { consoleUrl, scratch, startNode, until } from "./nodes.mjs";

reviews.wanted = /./;

test("an open cluster", async (t) => {
  const flags = [`--registry-dir=${scratch}/open-registry`, "--bootstrap-nodes=3"];
  const [first] = await Promise.all([startNode(t, flags, "a"), startNode(t, flags, "b"), startNode(t, flags, "c")]);
  const tab = await openTab(t);
  await tab.page.goto(`${await consoleUrl(t, first.url)}#/cluster`);

  await tab.step("its own console scrubs and pauses without a key", async () => {
    await tab.sees("3 of 3");
    await tab.click("Start scrub");
    await tab.sees("Scrub complete");
    await tab.click("Pause");
    await tab.sees("Paused");
  });
});

test("a single node", async (t) => {
  // Garbage is counted at checkpoints.
  const { url } = await startNode(t, ["--checkpoint-log=1MiB"]);
  const store = new Store({ endpoints: url, bucket: "churn" });
  const tab = await openTab(t);
  await tab.page.goto(`${await consoleUrl(t, url)}#/cluster`);

  await tab.step("deleted objects show as garbage", async () => {
    const garbage = tab.page.getByTitle("compaction can reclaim");
    await until(async () => {
      // A segment without live objects would be deleted at once.
      for (const key of [String(Math.random()), "deleted"]) await store.put(key, new Uint8Array(100_000));
      await store.delete("deleted");
      return /MiB/.test(await garbage.innerText());
    });
    await tab.review("cluster-garbage", 1_300);
  });
});
