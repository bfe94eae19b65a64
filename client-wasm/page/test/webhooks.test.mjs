// The Webhooks view, on a secured node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, initSecrets, startNode, until } from "./nodes.mjs";
import { startReceiver } from "./receiver.mjs";

const MARKUP = "<b>The database is down</b>";

test("webhooks on a secured node", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const receiver = await startReceiver(t);
  const admin = new Admin({ endpoints: node.url, token });
  const store = new Store({ endpoints: node.url, bucket: "photos", token });
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  const stored = async () => (await admin.listHooks())[0] ?? assert.fail("there is no hook");
  /** @param {number} number @param {string} label */
  const inFilter = (number, label) => tab.field(`Filter ${number}`).getByLabel(label);
  /** @param {string} key */
  const hasArrived = (key) => receiver.accepted.some(({ event }) => event.type === "object.created" && event.data.key === key);
  const beginHook = async () => {
    await tab.click("New webhook");
    for (const [label, value] of Object.entries({ Name: "index", Bucket: "photos", URL: receiver.url })) await tab.field(label).fill(value);
  };

  await tab.step("a new hook shows its secret, and never replaces another", async () => {
    await page.goto(`${url}#/webhooks`);
    await tab.signIn(token);
    await beginHook();
    await tab.click("Add filter");
    await inFilter(1, "Prefix").fill("in/");
    await inFilter(1, "expired").uncheck();
    await tab.click("Save webhook");
    assert.equal(await tab.field("Signing secret").inputValue(), await admin.hookSecret("index"));
    await tab.confirm("Close");
    await beginHook();
    await tab.click("Save webhook");
    await tab.sees("already exists");
    await tab.confirm("Cancel");
    await tab.sees("Created, replaced, deleted: in/*");
    await tab.review("webhooks");
  });

  await tab.step("failed deliveries show the answer as text, and are replayed or discarded", async () => {
    const hook = await stored();
    await admin.setHook({ ...hook, retryFor: "1s", filters: [{ prefix: "old/" }, ...hook.filters, { suffix: " .png", kinds: ["deleted"], id: "from-s3" }] });
    receiver.answer = { status: 500, body: MARKUP };
    await store.putMany(["in/a", "in/b", "in/c"].map((key) => ({ key, body: "x" })));
    await tab.click("index", "link");
    await tab.click("Send test");
    await tab.sees("The test failed");
    await tab.sees(MARKUP);
    await until(async () => (await stored()).failed === 3);
    await page.reload();
    await tab.click("Failed (3)");
    await page.getByRole("row", { name: "in/a" }).getByText(MARKUP).waitFor();
    await tab.review("webhook");
    receiver.answer = { status: 200 };
    await tab.click("Discard in/b");
    await tab.confirm("Discard");
    await tab.click("Replay all");
    await tab.confirm("Replay");
    await tab.sees("2 events queued again");
    await until(() => hasArrived("in/a") && hasArrived("in/c"));
    await tab.sees("No failed deliveries");
    assert(!hasArrived("in/b"));
  });

  await tab.step("disabling and editing keep the other filters and settings", async () => {
    const [, second, third] = (await stored()).filters;
    await tab.click("Disable");
    await tab.confirm("Disable webhook");
    await tab.click("Edit");
    await tab.click("Remove filter 1");
    await inFilter(1, "Suffix").fill(".jpg");
    await tab.review("webhook-edit");
    await tab.click("Save webhook");
    await page.getByRole("dialog", { name: "Edit index" }).waitFor({ state: "detached" });
    await tab.press("Escape");
    const { filters, disabled, retryFor } = await stored();
    assert.deepEqual([filters, disabled, retryFor], [[{ ...second, suffix: ".jpg" }, { ...third, id: "from-s3" }], true, "1s"]);
    await tab.click("Enable");
    await page.getByText("Disabled:").waitFor({ state: "detached" });
  });

  await tab.step("an edit does not undo a change that was made meanwhile", async () => {
    for (const change of [{ url: `${receiver.url}?moved` }, { filters: [{ prefix: "new/" }] }]) {
      const before = await stored();
      await tab.click("Edit");
      await admin.setHook({ ...before, ...change });
      const changed = await stored();
      await tab.field("Retry for").fill("2h");
      await tab.click("Save webhook");
      await tab.sees("changed elsewhere");
      assert.deepEqual(await stored(), changed);
      await tab.confirm("Cancel");
    }
    await tab.click("Edit");
    await tab.field("URL").fill(receiver.url);
    await tab.confirm("Save webhook");
    const { url, filters } = await stored();
    assert.deepEqual([url, filters.map(({ prefix }) => prefix)], [receiver.url, ["new/"]]);
  });

  await tab.step("a rotated secret signs beside the previous one", async () => {
    await tab.click("Show secret");
    const previous = await tab.field("Signing secret").inputValue();
    await tab.click("Rotate");
    await tab.click("Rotate secret");
    const secret = await tab.field("Signing secret").inputValue();
    assert.notEqual(secret, previous);
    await tab.confirm("Close");
    await tab.click("Send test");
    await tab.sees("The receiver accepted");
    await tab.confirm("Close");
    const probe = receiver.accepted.find(({ event }) => event.type === "hook.test");
    assert(probe?.isSignedWith(secret) && probe.isSignedWith(previous));
  });

  await tab.step("deleting returns to the list, also if a poll finds the hook gone first", async () => {
    await page.route("**/holdfast.v1.Hooks/Delete", async (route) => {
      const response = await route.fetch();
      await tab.sees("Webhook not found");
      await route.fulfill({ response });
    });
    await tab.click("Delete");
    await tab.confirm("Delete webhook");
    await tab.sees("No webhooks yet");
  });
});
