/** Two users at once, in Chromium. Each test continues from the one before. */

import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { after, before, describe, test } from "node:test";

import type { Page } from "playwright-core";

import { launchChromium } from "../../../tests/harness/browsers.mjs";
import { Scope } from "../../../tests/harness/scope.mjs";
import { LocalStack } from "../dev/local-stack.ts";
import { addPhoto, answer, button, card, deletePhoto, go, loaded, photoNames, screenshot, signInLocally, stateFolder } from "./browser.ts";
import { landscape } from "./photos.ts";

const dialog = (page: Page) => page.getByRole("dialog").last();
const heading = (page: Page, name: string) => page.getByRole("heading", { name }).waitFor();
const status = async (url: string) => (await fetch(url, { method: "HEAD" })).status;

async function saveName(page: Page, name: string): Promise<void> {
  await page.getByRole("textbox", { name: "Name" }).fill(name);
  await page.keyboard.press("Enter");
}

async function newFolder(page: Page, name: string): Promise<void> {
  await button(page, "New folder").click();
  await saveName(page, name);
  await dialog(page).waitFor({ state: "detached" });
}

/** In the open share dialog. */
async function share(page: Page, kind: string, who?: string, role?: string): Promise<void> {
  await page.getByLabel("Share by").selectOption(kind);
  if (who) await page.getByLabel("Recipient").fill(who);
  if (role) await page.getByLabel("Role").selectOption(role);
  await button(page, "Add").click();
  await page.locator(".people form :enabled", { hasText: "Add" }).waitFor();
}

async function revoke(page: Page, text: string): Promise<void> {
  const row = dialog(page).locator("li", { hasText: text });
  await button(row, "Revoke").click();
  await row.waitFor({ state: "detached" });
}

describe("a team drive", { timeout: 300_000 }, () => {
  const pageErrors: Error[] = [];
  const scope = new Scope();
  let folder: string;
  let stack: LocalStack;
  let alice: Page;
  let bob: Page;
  let folderLink: string;

  before(async () => {
    folder = stateFolder();
    stack = new LocalStack(folder);
    const [browser] = await Promise.all([launchChromium(scope), stack.start(0)]);
    const open = async (user: string, colorScheme: string): Promise<Page> => {
      const page: Page = await browser.newPage({ colorScheme });
      await page.on("pageerror", (error) => pageErrors.push(error)).goto(stack.url);
      await signInLocally(page, user);
      return page;
    };
    [alice, bob] = await Promise.all([open("alice", "light"), open("bob", "dark")]);
  });

  after(async () => {
    await Promise.allSettled([scope.close(), stack?.stop()]);
    rmSync(folder, { recursive: true, force: true });
  });

  test("a folder that is shared with an address appears for its user", async () => {
    await addPhoto(alice, "private lake.jpg", 1);
    await newFolder(alice, "Trip");
    await go(alice, "Trip");
    await heading(alice, "This folder is empty");
    await alice.setInputFiles("#pick", { name: "plan.txt", mimeType: "text/plain", buffer: Buffer.from("Leave at six") });
    await card(alice, "plan.txt").waitFor();
    await addPhoto(alice, "hills.jpg", 3);
    await addPhoto(alice, "Lake.jpg", 4);
    await go(bob, "Shared with me");
    await bob.getByText("share with you as bob@example.com").waitFor();
    await button(alice, "Share").click();
    await share(alice, "E-mail", "no address");
    await alice.getByRole("alert").waitFor();
    await share(alice, "E-mail", "Bob@example.com", "Editor");
    await alice.keyboard.press("Escape");
    await bob.getByText("Editor · from alice@example.com").waitFor();
  });

  test("placeholders fill the grid, which stays in place as the pictures arrive", async () => {
    let release = () => {};
    const released = new Promise<void>((resolve) => { release = resolve; });
    await bob.route(/\/o\/gallery\//, (route) => released.then(() => route.continue()));
    await go(bob, "Trip");
    await bob.locator('.picture[style*="data:image"]').nth(1).waitFor();
    const boxes = () => bob.locator("#files li").evaluateAll((tiles) => JSON.stringify(tiles.map((tile) => tile.getBoundingClientRect())));
    const early = await boxes();
    await screenshot(bob, "placeholders");
    release();
    for (const name of ["hills", "Lake"]) await loaded(card(bob, name).locator("img"));
    assert.equal(await boxes(), early);
  });

  test("the owner and an editor see each other's changes live", async () => {
    await addPhoto(bob, "dunes.jpg", 8);
    await loaded(card(alice, "dunes.jpg").locator("img"));
    await newFolder(bob, "Day #2 <b>");
    await alice.getByRole("link", { name: "Day #2 <b>" }).waitFor();
    await addPhoto(alice, "blurred.jpg", 6);
    await screenshot(alice, "folder");
    await deletePhoto(bob, "blurred.jpg", { isAsked: true });
    await card(alice, "blurred.jpg").waitFor({ state: "detached" });

    await card(bob, "dunes.jpg").click();
    await button(bob, "Rename").click();
    await saveName(bob, "../out.jpg");
    await bob.getByText("contain a slash").waitFor();
    await saveName(bob, "hills.jpg");
    await bob.getByText("This name is taken.").waitFor();
    await saveName(bob, "sand.jpg");
    await card(alice, "sand.jpg").waitFor();
  });

  test("search and ZIP cover only the shared folder", async () => {
    const [download] = await Promise.all([bob.waitForEvent("download"), button(bob, "Download as ZIP").click()]);
    const archive = readFileSync(await download.path());
    assert.equal(download.suggestedFilename(), "Trip.zip");
    assert.deepEqual([await landscape(8), "sand.jpg", "Leave at six", "private"].map((part) => archive.includes(part)), [true, true, true, false]);
    await bob.getByLabel("Search").fill("lake");
    await bob.getByLabel("Results").waitFor();
    assert.deepEqual(await photoNames(bob), ["Lake.jpg"]);
    await bob.getByLabel("Search").clear();
  });

  test("a renamed folder keeps its people", async () => {
    await button(alice, "Rename").click();
    await saveName(alice, "Iceland");
    await heading(alice, "Iceland");
    await heading(bob, "Iceland");
    await loaded(card(bob, "sand.jpg").locator("img"));
    await screenshot(bob, "shared-folder");
  });

  test("sharing again with an editor, as viewer, changes his role", async () => {
    await button(alice, "Share").click();
    await share(alice, "E-mail", "BOB@example.com", "Viewer");
    assert.deepEqual(await alice.locator(".people li small").allTextContents(), ["Viewer"]);
    await alice.keyboard.press("Escape");
    await button(bob, "Upload").waitFor({ state: "detached" });
  });

  test("revoking closes the open folder, and ends its picture URLs", async () => {
    const url = await loaded(card(bob, "sand.jpg").locator("img"));
    await button(alice, "Share").click();
    assert.equal(await status(url), 200);
    await revoke(alice, "bob@example.com");
    assert.equal(await status(url), 403);
    await heading(bob, "You have no access");
    assert.deepEqual(await photoNames(bob), []);
    await screenshot(bob, "revoked");
  });

  test("a group's viewer gets no way to edit, and a folder link needs no account", async () => {
    await share(alice, "Group", "staff", "Viewer");
    await go(bob, "Shared with me");
    await go(bob, "Iceland");
    await go(bob, "Day #2 <b>");
    await heading(bob, "This folder is empty");
    assert.equal(await bob.getByRole("button", { name: /^(Upload|New folder|Rename|Move|Delete|Share)$/ }).count(), 0);
    await button(alice, "Create link").click();
    folderLink = await alice.getByRole("textbox", { name: "Link" }).inputValue();
    const index = await bob.goto(folderLink).then(() => bob.content());
    assert.match(index, />plan\.txt</);
    const names = await bob.locator("li .name").allTextContents();
    assert(names.includes("Day #2 <b>"), `names are text: ${names}`);
    assert(!names.includes(""), "the folder's marker is no entry");
    assert.equal(await (await fetch(`${folderLink}plan.txt`)).text(), "Leave at six");
  });

  test("an invitation binds on a click, to one user", async () => {
    await share(alice, "Invitation", undefined, "Editor");
    const url = await alice.getByRole("textbox", { name: "Invitation" }).inputValue();
    await screenshot(alice, "share");
    // Alice opens it first, which must not use it up.
    await alice.goto(url);
    await heading(alice, "You are invited");
    await bob.goto(url);
    await button(bob, "Accept invitation").click();
    await button(bob, "Upload").waitFor();
    await button(alice, "Accept invitation").click();
    await alice.getByText("This invitation is used").waitFor();
    await screenshot(alice, "invitation");
  });

  test("a recent file is shared with a user, who can leave", async () => {
    await go(alice, "Recent");
    await alice.getByLabel("Results").waitFor();
    assert.equal((await photoNames(alice)).indexOf("private lake.jpg"), 4);
    await card(alice, "private").click();
    await button(alice, "Share").click();
    await share(alice, "User", "bob");
    await button(dialog(alice), "Close").click();
    await button(alice.locator(".viewer .heading"), "Close").click();
    await go(bob, "Shared with me");
    await go(bob, "private lake.jpg");
    const url = await loaded(card(bob, "private").locator("img"));
    await bob.goBack();
    const row = bob.locator("#received li", { hasText: "private" });
    await row.waitFor();
    await screenshot(bob, "shared-with-me");
    await button(row, "Leave").click();
    await answer(bob, "Leave");
    await row.waitFor({ state: "detached" });
    assert.equal(await status(url), 403);
  });

  test("deleting a folder ends its grants and links", async () => {
    await go(alice, "My files");
    await go(alice, "Iceland");
    await button(alice, "Delete").click();
    await answer(alice, "Move to trash");
    await card(alice, "private").waitFor();
    assert.equal(await status(folderLink), 401);
    await heading(bob, "Nothing is shared with you");
  });

  test("undo brings the folder's files back without its links, and no page threw an error", async () => {
    await button(alice, "Undo").click();
    await alice.getByText("Restored “Iceland”.").waitFor();
    await go(alice, "Iceland");
    await card(alice, "sand.jpg").waitFor();
    assert.deepEqual(await photoNames(alice), ["hills.jpg", "Lake.jpg", "plan.txt", "sand.jpg"]);
    assert.equal(await status(folderLink), 401);
    assert.deepEqual(pageErrors, []);
  });
});
