// Versions, the trash, undo, restoring to a time, locks and expiry, on a secured node.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { ISSUER, jwt, SECRET } from "./jwt.mjs";
import { consoleUrl, initSecrets, startNode, until } from "./nodes.mjs";
import { landscape } from "./pictures.mjs";

const MARKUP = "<img src=x onerror=ran=1>.txt";

/** As typed into a field for local time, which drops zero seconds. @param {number} ms */
function typed(ms) {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19).replace(/:00$/, "");
}

test("history on a secured node", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const admin = new Admin({ endpoints: node.url, token });
  const store = new Store({ endpoints: node.url, bucket: "docs", token });
  await store.buckets.create("docs", '# kept\n[[allow]]\nprefix = "users/{sub}/"\nverbs = ["read"]\n');
  await store.put("plan.txt", "first");
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  const versions = page.getByRole("list", { name: "Versions" }).getByRole("listitem");
  /** @param {number} count */
  const hasVersions = (count) => until(async () => (await versions.count()) === count);
  /** @param {number} at @param {string} name */
  const onVersion = (at, name) => versions.nth(at).getByRole("button", { name, exact: true }).click();
  /** @param {string} prefix */
  const contents = async (prefix) => {
    const { objects } = await store.listPage(prefix);
    return Promise.all(objects.map(async ({ key }) => `${key.slice(prefix.length)}=${await (await store.get(key)).text()}`));
  };
  /** @param {Record<string, string>} bodies */
  const put = async (bodies) => {
    for (const [key, body] of Object.entries(bodies)) await store.put(key, body);
  };

  await tab.step("without versions a delete is final, and the trash can be turned on", async () => {
    await page.goto(`${url}#/files/docs`);
    await tab.signIn(token);
    await tab.file("plan.txt").click();
    await tab.click("Delete file");
    await tab.sees("This cannot be undone.");
    await tab.confirm("Cancel");
    await tab.click("History");
    await tab.sees("This bucket keeps no old versions");
    await tab.click("Turn on the trash");
    await tab.review("trash-enable");
    await tab.confirm("Turn on");
    await hasVersions(1);
    assert.match((await store.buckets.list())[0]?.config ?? "", /^trash = "30d"\n# kept\n/);
  });

  await tab.step("an old version is previewed, restored and purged", async () => {
    await store.put("plan.txt", "second");
    await hasVersions(2);
    await onVersion(1, "Preview this version");
    assert.equal(await tab.field("Preview").inputValue(), "first");
    await onVersion(1, "Restore");
    await hasVersions(3);
    assert.deepEqual(await contents("plan"), [".txt=first"]);
    await onVersion(0, "Purge this version");
    await tab.sees("The next older version, if there is one, becomes current");
    await tab.press("Escape");
    await onVersion(0, "Purge this version");
    await tab.confirm("Purge");
    await hasVersions(2);
    assert.deepEqual(await contents("plan"), [".txt=second"]);
  });

  await tab.step("an old picture is drawn, and a large version downloads intact", async () => {
    const large = randomBytes(2 << 20);
    await store.put("cover.jpg", large);
    await store.delete("cover.jpg");
    await store.put("cover.jpg", await landscape(1));
    const { version } = await store.put("cover.jpg", await landscape(2));
    await tab.file("cover.jpg").click();
    await tab.sees(version);
    await tab.click("History");
    await versions.nth(2).getByText("Delete marker").waitFor();
    await onVersion(1, "Preview this version");
    await page.locator('canvas[width="800"]').waitFor();
    await tab.review("history");
    const [download] = await Promise.all([page.waitForEvent("download"), onVersion(3, "Download this version")]);
    assert.equal(download.suggestedFilename(), "cover.jpg");
    assert(large.equals(readFileSync(await download.path())));
    await tab.click("Close details");
  });

  await tab.step("undo brings back exactly what was deleted, and overwrites nothing", async () => {
    await put({ "notes/a": "a", "notes/deep/b": "b", "notes/earlier": "c" });
    await store.delete("notes/earlier");
    for (const name of ["notes", "plan.txt"]) await tab.field(`Select ${name}`).click();
    await tab.click("Delete");
    await tab.sees("This can be undone");
    await tab.confirm("Delete");
    await tab.sees("3 files moved to the trash");
    await tab.review("undo");
    await store.put("notes/a", "new");
    await tab.click("Undo");
    await tab.sees('1 file could not be undeleted. "notes/a" exists again');
    await tab.file("plan.txt").waitFor();
    assert.deepEqual(await contents("notes/"), ["a=new", "deep/b=b"]);
  });

  await tab.step("a folder is restored to a time after a dry run, and that is undone", async () => {
    await put({ "site/changed": "old", "site/deleted": "old" });
    const time = Math.ceil((Number((await store.put("site/same", "old")).modified) + 1) / 1_000) * 1_000;
    await tab.file("site").click();
    await tab.file("same").waitFor();
    await tab.click("Restore to a time");
    await tab.field("Local time").fill(typed(time + 86_400_000));
    await tab.click("Preview changes");
    await page.getByRole("alert").getByText("future").waitFor();
    await until(() => Date.now() > time);
    await put({ "site/changed": "new", "site/added": "new" });
    await store.delete("site/deleted");
    const now = await contents("site/");
    await tab.field("Local time").fill(typed(time));
    assert(await tab.front.getByRole("button", { name: "Restore" }).isDisabled());
    await tab.click("Preview changes");
    await tab.sees("2 to restore, 1 to delete, 1 unchanged");
    await tab.review("rewind");
    assert.deepEqual(await contents("site/"), now);
    await tab.confirm("Restore");
    await tab.sees("3 files changed");
    assert.deepEqual(await contents("site/"), ["changed=old", "deleted=old", "same=old"]);
    await tab.click("Undo");
    await tab.sees("Undone: 3 files put back");
    assert.deepEqual(await contents("site/"), now);
  });

  await tab.step("a folder's trash undeletes and purges one file, a selection or all", async () => {
    const keys = ["a", "b", "c", "d", "deep/e", MARKUP].map((name) => `site/${name}`);
    await store.putMany(keys.map((key) => ({ key, body: "x" })));
    await store.deleteMany(keys);
    await tab.click("Trash", "link");
    await page.getByRole("row", { name: MARKUP }).waitFor();
    assert.equal(await page.locator("tbody tr").count(), 7);
    assert.equal(await page.getByText("Never").count(), 0);
    await tab.review("trash");
    await tab.click("History of site/a");
    await hasVersions(2);
    await tab.confirm("Close");
    await tab.click("Undelete site/a");
    await tab.sees("1 file undeleted");
    for (const name of ["b", "c"]) await tab.field(`site/${name}`).check();
    await tab.click("Undelete");
    await tab.sees("2 files undeleted");
    for (const name of ["d", MARKUP]) await tab.field(`site/${name}`).check();
    await tab.click("Purge");
    await tab.confirm("Purge");
    await tab.click("Purge site/deleted");
    await store.put("site/deleted", "back");
    await tab.click("Purge");
    await tab.sees('"site/deleted" exists again');
    await tab.confirm("Cancel");
    await until(async () => (await store.usage("site/deleted")).versionBytes === 2 * "old".length);
    await tab.click("Undelete all");
    await tab.confirm("Undelete all");
    await tab.sees("The trash is empty");
    const names = (await contents("site/")).map((each) => each.split("=")[0]);
    assert.deepEqual(names, ["a", "added", "b", "c", "changed", "deep/e", "deleted", "same"]);
  });

  await tab.step("old versions show in the usage, and a draft's expiry is previewed", async () => {
    await tab.click("Quotas", "link");
    await page.locator(".stat", { hasText: /Old versions\s*2 MiB/ }).waitFor();
    await store.put("tmp/scratch", "x");
    await tab.click("Rules", "link");
    await tab.click("Expiry");
    await tab.click("Preview expiry");
    await tab.sees("Nothing would be deleted");
    await tab.field("When").selectOption("In 30 days");
    await tab.click("Preview expiry");
    await page.getByRole("list", { name: "Would expire" }).getByText("tmp/scratch").waitFor();
    await tab.review("expiry", 1_100);
    assert.deepEqual(await contents("tmp/"), ["scratch=x"]);
    await tab.click("Discard");
  });

  await tab.step("a lock is shown and changed, and holds against emptying the trash", async () => {
    await store.buckets.configure("docs", { trash: "30d", lock: { mode: "governance", retain: "1d" } });
    await store.put("contract.txt", "signed");
    await store.delete("contract.txt");
    await page.goto(`${url}#/trash/docs`);
    await tab.click("Empty trash");
    await tab.sees("Empty the trash of 2 files?");
    await tab.click("Empty trash");
    await tab.sees("Stopped: 1 file purged");
    await tab.confirm("Close");
    await tab.click("History of contract.txt");
    await onVersion(1, "Retention and legal hold");
    await tab.field("Legal hold").check();
    await tab.review("lock");
    await tab.click("Save");
    await versions.nth(1).getByText("Legal hold").waitFor();
    await versions.nth(1).getByText("Governance until").waitFor();
    await onVersion(1, "Retention and legal hold");
    await tab.field("Legal hold").uncheck();
    await tab.click("Save");
    await page.getByText("Legal hold").first().waitFor({ state: "detached" });
    await tab.confirm("Close");
    await tab.click("Purge contract.txt");
    await tab.field("Bypass governance retention").check();
    await tab.confirm("Purge");
    await tab.sees("The trash is empty");
    await tab.click("Sign out");
  });

  await tab.step("a key without history is told so, and is promised no undo", async () => {
    await tab.signIn((await admin.createKey({ name: "plain", role: "data", verbs: ["read", "list", "delete"] })).token);
    await tab.sees("No access to old versions");
    await tab.click("Back to files", "link");
    await tab.field("Select plan.txt").click();
    await tab.click("Delete");
    await tab.sees("does not show whether this bucket has a trash");
    await tab.confirm("Delete");
    assert.equal(await page.getByRole("button", { name: "Undo" }).count(), 0);
    await tab.click("Sign out");
  });

  await tab.step("a key with history for one folder can undo there, but not purge", async () => {
    const verbs = /** @type {const} */ (["read", "list", "create", "delete", "history"]);
    await page.goto(`${url}#/files/docs?prefix=notes/`);
    await tab.signIn((await admin.createKey({ name: "notes", role: "data", bucket: "docs", prefix: "notes/", verbs })).token);
    await tab.field("Select a").click();
    await tab.click("Delete");
    await tab.confirm("Delete");
    await tab.click("Undo");
    await tab.sees("Undone: 1 file put back");
    await tab.file("a").click();
    await tab.click("History");
    await onVersion(0, "Purge this version");
    await tab.click("Purge");
    await tab.sees("may not purge");
    await tab.confirm("Cancel");
    await tab.click("Sign out");
  });

  await tab.step("an owner can undo a delete, and sees a file's history and only their own trash", async () => {
    const own = { prefix: "", owner: true, verbs: /** @type {const} */ (["read", "create", "delete", "history"]) };
    await admin.setIssuer({ url: ISSUER, audience: "app", secret: SECRET });
    await store.buckets.create("team", { trash: "30d", allow: [{ prefix: "", verbs: ["list"] }, own] });
    await new Store({ endpoints: node.url, bucket: "team", token: jwt("ann") }).put("mine.txt", "x");
    await page.goto(`${url}#/files/team`);
    await tab.signIn(jwt("ann"));
    await tab.file("mine.txt").click();
    await tab.click("Delete file");
    await tab.sees("This can be undone");
    await tab.confirm("Delete");
    await tab.click("Undo");
    await tab.sees("Undone: 1 file put back");
    await tab.file("mine.txt").click();
    await tab.click("History");
    await hasVersions(1);

    for (const user of ["ann", "bob"]) {
      const team = new Store({ endpoints: node.url, bucket: "team", token: jwt(user) });
      await team.delete((await team.put(`${user}.txt`, "x")).key);
    }
    await page.goto(`${url}#/trash/team`);
    await page.getByRole("button", { name: "Undelete ann.txt" }).waitFor();
    assert.equal(await page.getByText("bob.txt").count(), 0);
  });
});
