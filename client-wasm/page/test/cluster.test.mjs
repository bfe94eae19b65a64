import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { binary } from "./harness.mjs";
import { consoleUrl, initSecrets, scratch, startNode, until } from "./nodes.mjs";

test("a secured cluster of four nodes", async (t) => {
  const { flag, token } = initSecrets();
  const flags = [flag, `--registry-dir=${scratch}/registry`, "--bootstrap-nodes=4", "--wave=1024"];
  /** @param {number} rack */
  const start = (rack) => startNode(t, flags, `rack-${rack}`);
  const [first, second] = await Promise.all([start(1), start(2), start(3), start(4)]);
  const admin = new Admin({ endpoints: second.url, token });
  const store = new Store({ endpoints: second.url, bucket: "load", token });
  const tab = await openTab(t);
  const { page } = tab;
  await page.goto(`${await consoleUrl(t, first.url)}#/cluster`);
  await tab.field("Access key or JWT").fill(token);
  await tab.click("Sign in");

  await tab.step("charts show traffic, and a scrub completes", async () => {
    await tab.sees("4 of 4");
    await until(async () => {
      await store.put(String(Math.random()), new Uint8Array(20_000));
      return /In [\d.,]+ [KM]iB\/s.*p99 [\d.,]+ ms/s.test(await page.innerText(".charts"));
    });
    await tab.click("Start scrub");
    const scrub = page.getByRole("region", { name: "Scrub" });
    assert.match(await scrub.locator(".notice").innerText(), /^Scrub complete/);
  });

  await tab.step("four zones on one disk survive only the loss of a zone", async () => {
    await tab.sees(/Disk\s*No\s*Machine\s*No\s*Zone\s*Yes/);
  });

  await tab.step("a drain shows its plan first, and a stale plan is refused", async () => {
    const row = page.getByRole("row", { name: "rack-4" });
    await row.getByRole("button", { name: "Drain" }).click();
    await tab.sees("768 → 0");
    await tab.review("drain");
    assert((await admin.status()).nodes.every((node) => node.leaving === ""));
    await admin.setPaused(true);
    await tab.click("Drain node");
    await tab.sees("plan again");
    await tab.confirm("Drain node");
    await row.getByText("Draining").waitFor();
    await tab.field("Rebalance progress").waitFor();
    assert.equal(await page.locator('.ring .held:not([d=""]), .ring .outgoing:not([d=""])').count(), 4);
    await tab.review("cluster", 1_300);
    await tab.click("Resume");
    await row.getByText("Drained").waitFor();
  });

  await tab.step("the view outlives the node that served it", async () => {
    await first.kill();
    await page.getByRole("row", { name: "rack-1" }).getByText("Down").waitFor();
    await page.getByRole("region", { name: "Findings" }).getByText("(node-down)").first().waitFor();
    await tab.sees(/Zone\s*No/);
    await tab.review("cluster-degraded");
  });
});

test("a machine with three disks", async (t) => {
  const node = await startNode(t, [`--data-dir=${scratch}/disk-b`, `--data-dir=${scratch}/disk-c`, "--allow-shared-device"]);
  const tab = await openTab(t);
  await tab.page.goto(`${await consoleUrl(t, node.url)}#/cluster`);

  await tab.step("the charts cover every disk's node", async () => {
    await tab.sees("3 of 3");
    await tab.sees(/Total [\d.]+\/s/);
    await tab.page.getByText("The charts cover").waitFor({ state: "detached" });
  });

  await tab.step("a removed disk is marked, and warned of", async () => {
    execFileSync(binary, ["disk", "remove", `${scratch}/disk-c`], { stdio: "pipe" });
    await tab.page.getByRole("row", { name: /disk-c.*Not in use/ }).waitFor();
    await tab.page.getByRole("row", { name: /disk-b.*In use/ }).waitFor();
    await tab.page.getByRole("table", { name: "Nodes" }).getByText("disk-b").waitFor();
    await tab.page.getByRole("region", { name: "Findings" }).getByText("disk-c").first().waitFor();
    await tab.review("cluster-disks", 1_400);
  });
});
