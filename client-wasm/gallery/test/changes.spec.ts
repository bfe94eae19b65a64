/** The trash, moves, versions, and sharing with tokens that have no verified address. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { trashItems } from "../src/trash-items.ts";
import { answer, button, card, downloaded, go, screenshot, select, shows, told } from "./browser.ts";
import { DriveFixture } from "./drive-fixture.ts";
import { landscape } from "./photos.ts";
import { act, moveTo, shareSelection, trashShows } from "./steps.ts";

describe("changes in the drive", { timeout: 600_000 }, () => {
  const drive = new DriveFixture();

  test("undo restores what one delete removed, and nothing that was deleted before", async () => {
    const files = { "Trip/": "", "Trip/old.txt": "old", "Trip/Day 1/plan.txt": "plan", "note.txt": "note", "kept.txt": "kept" };
    const { page, account } = await drive.signIn("undoer", { files });
    await go(page, "Trip");
    await select(page, "old.txt");
    await act(page, "Delete");
    await told(page, "Moved “old.txt” to the trash.");
    await go(page, "My files");
    await select(page, "Trip", "note.txt");
    await act(page, "Delete");
    await told(page, "Moved 2 items to the trash.");
    await shows(page, ["kept.txt"]);
    await screenshot(page, "undo");
    await button(page, "Undo").click();
    await told(page, "Restored 2 items.");
    assert.deepEqual(await account.read("Trip/Day 1/plan.txt", "note.txt", "Trip/old.txt"), ["plan", "note", null]);
  });

  test("a second click on Delete leaves one undo for the whole folder", async () => {
    const paths = Array.from({ length: 20 }, (_, number) => `Notes/${number}.txt`);
    const { page, account } = await drive.signIn("twice", { files: Object.fromEntries(paths.map((path) => [path, path])) });
    await select(page, "Notes");
    await button(page, "Delete").evaluate((element: HTMLElement) => {
      element.click();
      element.click();
    });
    await told(page, "Moved “Notes” to the trash.");
    await shows(page, ["Moved “Notes” to the trash."], ".toast .grow");
    await button(page, "Undo").click();
    await shows(page, ["Restored “Notes”."], ".toast .grow");
    assert.deepEqual(await account.read(...paths), paths);
  });

  test("undo does not replace a newer file of the same name, and says so", async () => {
    const { page, account } = await drive.signIn("latecomer", { files: { "note.txt": "first" } });
    await select(page, "note.txt");
    await act(page, "Delete");
    await told(page, "to the trash");
    await account.put({ "note.txt": "second" });
    await button(page, "Undo").click();
    await told(page, "Could not restore “note.txt”: This name is taken.");
    assert.deepEqual(await account.read("note.txt"), ["second"]);
  });

  test("the trash shows a folder as one item, restores it, and frees the quota when it is emptied", async () => {
    const files = { "Trip/": "", "Trip/a.txt": "a", "Trip/Day 1/b.txt": "b", "large.zip": Buffer.alloc(3 << 20, 1), "<b>.txt": "bold" };
    const { page, account } = await drive.signIn("tidy", { files });
    await page.getByLabel("Select all").check();
    await act(page, "Delete");
    await told(page, "Moved 3 items");
    await go(page, "Trash");
    const row = (name: string) => page.locator("#trash li", { hasText: name });
    assert.equal(await row("Trip").locator(".place").innerText(), "2 files · 2 B · from My files");
    assert.equal(await page.locator("#trash li").count(), 3);
    await screenshot(page, "trash");

    await button(row("Trip"), "Restore").click();
    await told(page, "Restored “Trip” to “My files”.");
    assert.deepEqual(await account.read("Trip/a.txt", "Trip/Day 1/b.txt"), ["a", "b"]);
    await button(row("<b>.txt"), "Delete forever").click();
    await screenshot(page, "question");
    await answer(page, "Delete forever");
    await trashShows(page, ["large.zip"]);
    await button(page, "Empty trash").click();
    await answer(page, "Cancel");
    await page.reload();
    await trashShows(page, ["large.zip"]);
    await page.locator("#quota", { hasText: /^3 MiB of/ }).waitFor();
    await button(page, "Empty trash").click();
    await answer(page, "Delete forever");
    await page.getByText("The trash is empty").waitFor();
    await page.locator("#quota", { hasText: /^[\d.]+ (B|KiB) of/ }).waitFor();
    await screenshot(page, "trash-empty");
  });

  test("a folder of more files than the rate limit's burst is listed in the trash, and restored", async () => {
    const paths = Array.from({ length: 1_200 }, (_, number) => `Large/${number}.txt`);
    const { page, account } = await drive.signIn("collector", { files: { "Large/": "", ...Object.fromEntries(paths.map((path) => [path, path])) } });
    await select(page, "Large");
    await act(page, "Delete");
    await told(page, "Moved “Large” to the trash.");
    await go(page, "Trash");
    await page.getByText("1,200 files").waitFor();
    await button(page, "Restore").click();
    await page.getByText("The trash is empty").waitFor();
    const sample = paths.filter((_, index) => index % 37 === 0 || index === paths.length - 1);
    assert.deepEqual(await account.read(...sample), sample);
  });

  test("the trash follows an undo", async () => {
    const { page } = await drive.signIn("waverer", { files: { "a.txt": "a" } });
    await select(page, "a.txt");
    await act(page, "Delete");
    await go(page, "Trash");
    await trashShows(page, ["a.txt"]);
    await button(page, "Undo").click();
    await page.getByText("The trash is empty").waitFor();
  });

  test("a file that was deleted before its folder is an item of its own in the trash", () => {
    const minutes = { "me/Trip/": 5, "me/Trip/Old/": 2, "me/Trip/Old/a": 2, "me/Trip/b": 1, "me/Trip/c": 5, "me/Trips": 6 };
    const entries = Object.entries(minutes).map(([key, minute]) => ({ key, modified: new Date(0), deleted: new Date(minute * 60_000) }));
    const items = trashItems(entries).map((item) => item.entries.map(({ key }) => key));
    assert.deepEqual(items, [["me/Trips"], ["me/Trip/", "me/Trip/c"], ["me/Trip/Old/", "me/Trip/Old/a"], ["me/Trip/b"]]);
  });

  test("files and a folder move together, the folder keeps its people and links, and no copies fill the trash", async () => {
    const files = { "Trip/": "", "Trip/plan.txt": "plan", "Archive/2026/": "", "Week 10/": "", "Week 2/": "", "a.txt": "a", "edited.txt": "draft" };
    const { page, account } = await drive.signIn("mover", { files });
    await account.put({ "edited.txt": "final" });
    await select(page, "Trip");
    const link = await shareSelection(page, "friend@example.com");
    await select(page, "a.txt", "edited.txt");
    await act(page, "Move");
    await shows(page, ["Archive", "Trip", "Week 2", "Week 10"], ".picker li .name");
    assert(await button(page.getByRole("dialog"), "Trip").isDisabled(), "a folder cannot move into itself");
    assert(await button(page, "Move here").isDisabled(), "the items are here already");
    await screenshot(page, "move");
    await button(page, "Close").click();
    await moveTo(page, "Archive", "2026");
    await told(page, "Moved 3 items to “2026”. Earlier versions are in the trash, under the old name.");

    const paths = ["Trip/plan.txt", "a.txt", "edited.txt"];
    assert.deepEqual(await account.read(...paths), [null, null, null]);
    assert.deepEqual(await account.read(...paths.map((path) => `Archive/2026/${path}`)), ["plan", "a", "final"]);
    assert.equal(await (await fetch(`${link}plan.txt`)).text(), "plan");
    await go(page, "Trash");
    await trashShows(page, ["edited.txt"]);

    const friend = (await drive.signIn("friend")).page;
    await go(friend, "Shared with me");
    await go(friend, "Trip");
    await select(friend, "plan.txt");
    await act(friend, "Move");
    await shows(friend, ["Trip"], ".trail .name");
    await button(friend.getByRole("dialog"), "New folder").click();
    await friend.getByRole("textbox", { name: "Name" }).fill("Done");
    await button(friend, "Save").click();
    await button(friend, "Move here").click();
    await told(friend, "Moved “plan.txt” to “Done”.");
    assert.deepEqual(await account.read("Archive/2026/Trip/Done/plan.txt"), ["plan"]);
  });

  test("a move replaces no file, names the one that stayed, and moves the others", async () => {
    const { page, account } = await drive.signIn("clasher", { files: { "In/a.txt": "inner", "a.txt": "outer", "b.txt": "b" } });
    await select(page, "a.txt", "b.txt");
    await moveTo(page, "In");
    await told(page, "Moved “b.txt” to “In”. Could not move “a.txt”: This name is taken.");
    await screenshot(page, "move-refused");
    assert.deepEqual(await account.read("a.txt", "In/a.txt", "In/b.txt"), ["outer", "inner", "b"]);
  });

  test("search results that hold a folder and its files are deleted once, and return with undo", async () => {
    const { page, account } = await drive.signIn("searcher", { files: { "Rome/": "", "Rome/a.txt": "a", "Misc/rome.txt": "r" } });
    await page.getByLabel("Search").fill("rome");
    await shows(page, ["Rome", "a.txt", "rome.txt"]);
    await page.getByLabel("Select all").check();
    await act(page, "Delete");
    await page.getByText("No files found").waitFor();
    await button(page, "Undo").click();
    await told(page, "Restored 2 items.");
    await shows(page, ["Rome", "a.txt", "rome.txt"]);
    assert.deepEqual(await account.read("Rome/a.txt", "Misc/rome.txt"), ["a", "r"]);
  });

  test("an earlier version is viewed, downloaded, restored and deleted", async () => {
    const { page, account } = await drive.signIn("author", { files: { "plan.txt": "first draft" } });
    await card(page, "plan.txt").click();
    await button(page, "Versions").click();
    await page.setInputFiles("#pick-version", { name: "other name.txt", mimeType: "text/plain", buffer: Buffer.from("second") });
    const versions = page.locator(".history li");
    await button(versions.nth(1), "View").click();
    await versions.getByText("first draft").waitFor();
    assert.deepEqual(await account.read("plan.txt"), ["second"]);
    assert.deepEqual(await downloaded(button(versions.nth(1), "Download")), { name: "plan.txt", bytes: Buffer.from("first draft") });

    await button(versions.nth(1), "Restore").click();
    await versions.nth(2).waitFor();
    assert.deepEqual(await account.read("plan.txt"), ["first draft"]);
    await button(versions.nth(1), "Delete forever").click();
    await answer(page, "Delete forever");
    await shows(page, ["11 B", "11 B"], ".history li small:not(.badge)");
    await button(page.locator(".history"), "Close").click();
    await page.locator(".viewer > .stage").getByText("first draft").waitFor();
  });

  test("an earlier version of a picture is drawn on a canvas", async () => {
    const { page, account } = await drive.signIn("painter", { files: { "hills.jpg": await landscape(3, 800) } });
    await account.put({ "hills.jpg": await landscape(8) });
    await select(page, "hills.jpg");
    await act(page, "Versions");
    await button(page.locator(".history li").nth(1), "View").click();
    await page.locator('.history canvas[width="800"]').waitFor();
    await screenshot(page, "versions");
  });

  test("the viewer of a single file can read and select it, but not change it", async () => {
    const { page, account } = await drive.signIn("lender", { files: { "plan.txt": "the plan" } });
    await select(page, "plan.txt");
    await act(page, "Share");
    await page.getByLabel("Recipient").fill("borrower@example.com");
    await button(page, "Add").click();
    await button(page, "Revoke").waitFor();

    const viewer = (await drive.signIn("borrower")).page;
    await go(viewer, "Shared with me");
    await go(viewer, "plan.txt");
    await select(viewer, "plan.txt");
    assert.equal(await viewer.locator(".bar .actions button").count(), 0);
    await viewer.keyboard.press("Delete");
    await card(viewer, "plan.txt").getByRole("button").press("Enter");
    await viewer.getByText("the plan").waitFor();
    assert.equal(await viewer.locator(".toast, .question").count(), 0);
    assert.deepEqual(await account.read("plan.txt"), ["the plan"]);
  });

  test("without a verified address, sharing by e-mail names the claim and makes an invitation instead", async () => {
    const sharer = (await drive.signIn("sam", { files: { "Trip/plan.txt": "plan" }, claims: { email: "sam@example.com" } })).page;
    await select(sharer, "Trip");
    await act(sharer, "Share");
    assert.match(await sharer.getByRole("note").innerText(), /lacks the claim email_verified/);
    assert.equal(await sharer.getByLabel("Recipient").count(), 0);
    await button(sharer, "Create invitation").click();
    const invitation = await sharer.getByRole("textbox", { name: "Invitation" }).inputValue();
    await shows(sharer, ["Invitation, not yet accepted"], ".people li .name");
    await screenshot(sharer, "email-problem");

    const recipient = (await drive.signIn("rita", { claims: { email: "rita@example.com" } })).page;
    await go(recipient, "Shared with me");
    assert.match(await recipient.getByRole("note").innerText(), /do not reach you.*lacks the claim email_verified.*invitation/);
    await screenshot(recipient, "email-problem-received");
    await recipient.goto(invitation);
    await button(recipient, "Accept invitation").click();
    await shows(recipient, ["plan.txt"]);
  });

  test("an address that is sent before the node has told of the missing claim makes no grant", async () => {
    const { page } = await drive.signIn("hasty", { files: { "Trip/plan.txt": "plan" }, claims: { email: "hasty@example.com" } });
    let release = () => {};
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    await page.route(/\/WhoAmI$/, (route) => released.then(() => route.continue()));
    await select(page, "Trip");
    await act(page, "Share");
    await page.getByLabel("Recipient").fill("rita@example.com");
    await button(page, "Add").click();
    release();
    await page.locator("button:enabled", { hasText: "Create invitation" }).waitFor();
    assert.equal(await page.locator(".people li").count(), 0);
  });
});
