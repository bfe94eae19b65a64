/** The trash after other changes: late deletes, reused names, and sharing that began after the delete. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import type { Locator, Page } from "playwright-core";

import { trashItems } from "../src/trash-items.ts";
import { answer, button, go, screenshot, select, shows, told } from "./browser.ts";
import { DriveFixture } from "./drive-fixture.ts";
import { act, renameSelection, shareSelection, trashShows } from "./steps.ts";

function row(page: Page, text: string): Locator {
  return page.locator("#trash li", { hasText: text });
}

describe("the trash after other changes", { timeout: 600_000 }, () => {
  const drive = new DriveFixture();

  test("emptying the trash keeps what was deleted after it was shown", async () => {
    const { page, account } = await drive.signIn("emptier", { files: { "seen.txt": "1", "late.txt": "late" } });
    await account.put({ "seen.txt": "22" });
    await account.delete("seen.txt");
    await go(page, "Trash");
    await trashShows(page, ["seen.txt"]);
    await page.getByRole("img", { name: "Loading" }).waitFor({ state: "detached" });
    await account.delete("late.txt");
    await button(page, "Empty trash").click();
    await page.getByText("This deletes 1 file and 1 earlier version: “seen.txt”.").waitFor();
    await account.put({ "seen.txt": "another file" });
    await account.delete("seen.txt");
    await answer(page, "Delete forever");
    await shows(page, ["12 B · from My files", "4 B · from My files"], "#trash .place");
  });

  test("deleting a folder forever keeps a file that joined it unseen, and one that was restored meanwhile", async () => {
    const { page, account } = await drive.signIn("purger", { files: { "F/": "", "F/a.txt": "a", "F/late.txt": "late" } });
    await account.delete("F/", "F/a.txt");
    await go(page, "Trash");
    await trashShows(page, ["F"]);
    await account.delete("F/late.txt");
    await button(page, "Delete forever").click();
    await answer(page, "Delete forever");
    await trashShows(page, ["late.txt"]);

    await button(page, "Delete forever").click();
    await page.locator(".question").waitFor();
    const other = (await drive.signIn("purger")).page;
    await go(other, "Trash");
    await button(other, "Restore").click();
    await told(other, "Restored “late.txt”");
    await answer(page, "Delete forever");
    await told(page, "“late.txt” is no longer in the trash.");
    assert.deepEqual(await account.read("F/late.txt"), ["late"]);
  });

  test("a deleted file stays in the trash when its name is reused, and returns with a number", async () => {
    const { page, account } = await drive.signIn("reuser", { files: { "r.txt": "first" } });
    await account.delete("r.txt");
    await account.put({ "r.txt": "second" });
    await go(page, "Trash");
    await button(row(page, "its name was reused"), "Restore").click();
    await told(page, "the file is now “r (2).txt”");
    await page.getByText("The trash is empty").waitFor();
    assert.deepEqual(await account.read("r.txt", "r (2).txt"), ["second", "first"]);
  });

  test("each deletion of one name is restored and purged by itself", async () => {
    const { page, account } = await drive.signIn("planner");
    for (const content of ["1", "22", "333"]) {
      await account.put({ "plan.txt": content });
      await account.delete("plan.txt");
    }
    await go(page, "Trash");
    await trashShows(page, ["plan.txt", "plan.txt", "plan.txt"]);
    await screenshot(page, "trash-reused");
    await button(row(page, "3 B"), "Delete forever").click();
    await answer(page, "Delete forever");
    await shows(page, ["2 B · from My files", "1 B · from My files · its name was reused"], "#trash .place");
    assert.deepEqual(await account.read("plan.txt"), [null]);
    await button(row(page, "1 B"), "Restore").click();
    await shows(page, ["2 B · from My files · its name was reused"], "#trash .place");
    await button(page, "Empty trash").click();
    await answer(page, "Delete forever");
    await page.getByText("The trash is empty").waitFor();
    assert.deepEqual(await account.read("plan.txt"), ["1"]);
  });

  test("a deleted folder stays one item when a new folder of its name is renamed", async () => {
    const { page, account } = await drive.signIn("refounder", { files: { "F/": "", "F/a.txt": "a", "F/b.txt": "b" } });
    await account.delete("F/", "F/a.txt", "F/b.txt");
    await account.put({ "F/": "", "F/a.txt": "new" });
    await go(page, "Trash");
    await shows(page, ["2 files · 2 B · from My files · its name was reused"], "#trash .place");
    await go(page, "My files");
    await select(page, "F");
    await renameSelection(page, "G");
    await shows(page, ["Renamed to “G”."], ".toast .grow");
    await go(page, "Trash");
    await page.getByText("If that folder was renamed, moved or deleted, it is created again.").waitFor();
    await shows(page, ["2 files · 2 B · from My files"], "#trash .place");
    await button(page, "Restore").click();
    await told(page, "Restored “F”");
    assert.deepEqual(await account.read("F/a.txt", "F/b.txt", "G/a.txt"), ["a", "b", "new"]);
  });

  test("a file of a newer folder keeps its own row after that folder is renamed", async () => {
    const { page, account } = await drive.signIn("student", { files: { "Docs/": "", "Docs/junk.txt": "junk" } });
    await account.delete("Docs/", "Docs/junk.txt");
    await account.put({ "Docs/": "", "Docs/thesis.txt": "precious" });
    await account.delete("Docs/thesis.txt");
    await page.reload();
    await select(page, "Docs");
    await renameSelection(page, "Work");
    await told(page, "Renamed to “Work”.");
    await go(page, "Trash");
    await trashShows(page, ["thesis.txt", "Docs"]);
    await button(page.locator("#trash li").last(), "Delete forever").click();
    await shows(page, ["This deletes 1 file: “junk.txt”. It cannot be undone."], ".question p");
    await answer(page, "Delete forever");
    await trashShows(page, ["thesis.txt"]);
  });

  test("a file that was written after its folder's deletion keeps its own row", async () => {
    const { page, account } = await drive.signIn("scholar", { files: { "F/": "", "F/junk.txt": "junk" } });
    await account.delete("F/", "F/junk.txt");
    await account.put({ "F/thesis.txt": "precious" });
    await account.delete("F/thesis.txt");
    await go(page, "Trash");
    await trashShows(page, ["thesis.txt", "F"]);
  });

  test("a long deletion is one item, without an old file that was restored and deleted again afterwards", () => {
    const seconds = { "F/": 100, "F/a": 104, "F/b": 108, "F/c": 112, "F/again": 130 };
    const entries = Object.entries(seconds).map(([key, second]) => ({ key, modified: new Date(0), deleted: new Date(second * 1_000) }));
    const items = trashItems(entries).map((item) => item.entries.map(({ key }) => key));
    assert.deepEqual(items, [["F/again"], ["F/", "F/a", "F/b", "F/c"]]);
  });

  test("the question before a purge names the first files, and counts the rest", async () => {
    const files = Object.fromEntries(["", ..."abcdefg"].map((name) => [`F/${name}`, name]));
    const { page, account } = await drive.signIn("reader", { files });
    await account.delete(...Object.keys(files));
    await go(page, "Trash");
    await button(page, "Delete forever").click();
    assert.match(await page.locator(".question p").innerText(), /^This deletes 7 files: (“[a-g]”, ){4}“[a-g]” and 2 more\./);
  });

  test("undo after a purge says that the file is gone", async () => {
    const { page } = await drive.signIn("slowpoke", { files: { "a.txt": "a" } });
    await select(page, "a.txt");
    await act(page, "Delete");
    await told(page, "to the trash");
    const other = (await drive.signIn("slowpoke")).page;
    await go(other, "Trash");
    await button(other, "Delete forever").click();
    await answer(other, "Delete forever");
    await told(other, "Deleted “a.txt” forever.");
    await button(page, "Undo").click();
    await shows(page, ["Could not restore “a.txt”: “a.txt” is no longer in the trash."], ".toast .grow");
  });

  test("undo does not bring back another file of the same name", async () => {
    const { page, account } = await drive.signIn("regretter", { files: { "a.txt": "mine" } });
    await select(page, "a.txt");
    await act(page, "Delete");
    await told(page, "to the trash");
    await account.put({ "a.txt": "theirs" });
    await account.delete("a.txt");
    await button(page, "Undo").click();
    await told(page, "Another “a.txt” was deleted since.");
    assert.deepEqual(await account.read("a.txt"), [null]);
  });

  test("a merge purges nothing that was in the trash before", async () => {
    const { page, account } = await drive.signIn("merger", { files: { "A/old.txt": "same", "A/x.txt": "x", "B/old.txt": "same" } });
    await account.delete("A/old.txt");
    await select(page, "A");
    await renameSelection(page, "B");
    await answer(page, "Merge");
    await told(page, "Renamed to “B”.");
    await go(page, "Trash");
    await trashShows(page, ["old.txt"]);
  });

  test("a restore and an undo ask before they put a file into a shared folder", async () => {
    const { page, account } = await drive.signIn("discreet", { files: { "Old/secret.txt": "secret", "Old/kept.txt": "kept" } });
    await go(page, "Old");
    await select(page, "secret.txt");
    await act(page, "Delete");
    await told(page, "to the trash");
    await go(page, "My files");
    await select(page, "Old");
    const link = await shareSelection(page, "friend@example.com");
    await button(page, "Undo").click();
    await page.locator(".question", { hasText: "“Old” is shared." }).waitFor();
    await answer(page, "Cancel");
    await go(page, "Trash");
    await button(page, "Restore").click();
    await answer(page, "Cancel");
    await button(page, "Restore").click();
    await page.locator(".question", { hasText: "“Old” is shared." }).waitFor();
    assert.deepEqual(await account.read("Old/secret.txt"), [null]);
    await answer(page, "Restore");
    await told(page, "Restored “secret.txt”");
    assert.equal(await (await fetch(`${link}secret.txt`)).text(), "secret");
  });

  test("a merge that cannot succeed is not offered, and the reason is named", async () => {
    const { page } = await drive.signIn("joiner", { files: { "Sh/a.txt": "a", "Private/b.txt": "b", "Clash/a.txt": "other" } });
    await select(page, "Sh");
    await renameSelection(page, "Clash");
    await page.getByRole("alert").filter({ hasText: "“Clash” has a different file of the same name" }).waitFor();
    await button(page, "Close").click();
    await shareSelection(page, "friend@example.com");
    await renameSelection(page, "Private");
    await page.getByRole("alert").filter({ hasText: "would also reach the files that are already in “Private”" }).waitFor();
  });

  test("an editor is told that the owner's sharing of a single file outlasts a move or a delete", async () => {
    const owner = (await drive.signIn("host", { files: { "Team/plan.txt": "plan" } })).page;
    await select(owner, "Team");
    await shareSelection(owner, "guest@example.com");
    const { page } = await drive.signIn("guest");
    await go(page, "Shared with me");
    await go(page, "Team");
    await select(page, "plan.txt");
    for (const name of ["Move", "Rename", "Delete"]) {
      await act(page, name);
      assert.match(await page.getByRole("dialog").innerText(), /that sharing .*works again/);
      await button(page, "Close").click();
    }
  });

  test("on a phone, a selection leaves no empty band and moves no file", async () => {
    const { page } = await drive.signIn("caller", { files: { "Trip/a.txt": "a" }, device: { viewport: { width: 375, height: 740 } } });
    await go(page, "Trip");
    await shows(page, ["a.txt"]);
    const before = await page.locator("#files").boundingBox();
    await select(page, "a.txt");
    assert.equal((await page.locator("#files").boundingBox())?.y, before?.y);
    assert(await page.locator(".toolbar > .actions svg").first().isVisible());
    assert.equal(await button(page, "Delete").count(), 1);
  });
});
