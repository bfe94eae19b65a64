/** Grants and links outlive the files that they opened. A shared name stays visible, and nothing takes it without a question. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";

import type { Page } from "playwright-core";

import { answer, button, go, select, shows, told } from "./browser.ts";
import { DriveFixture } from "./drive-fixture.ts";
import { act, renameSelection, shareSelection } from "./steps.ts";

async function answerAbout(page: Page, { name, reply }: { name: string; reply: string }): Promise<void> {
  await page.locator(".question", { hasText: `“${name}” is shared.` }).waitFor();
  await answer(page, reply);
  await page.getByRole("dialog").first().waitFor({ state: "detached" });
}

describe("names that are still shared", { timeout: 600_000 }, () => {
  const drive = new DriveFixture();

  /** Signs in with a shared folder "Docs" that has lost all its objects, as after a recursive delete through S3. */
  async function signInWithEmptyShare(user: string, files: Record<string, string> = {}) {
    const { page, account } = await drive.signIn(user, { files: { "Docs/": "", ...files } });
    await select(page, "Docs");
    const link = await shareSelection(page, "friend@example.com");
    await account.delete("Docs/");
    await page.reload();
    return { page, account, link };
  }

  test("a grant and a link each give a folder a marker, so that editors still see it when it is empty", async () => {
    const { page, account } = await drive.signIn("marker", { files: { "Granted/a.txt": "a", "Linked/a.txt": "a" } });
    await select(page, "Granted");
    await act(page, "Share");
    await page.getByLabel("Recipient").fill("friend@example.com");
    await button(page, "Add").click();
    await button(page, "Revoke").waitFor();
    await page.reload();
    await select(page, "Linked");
    await act(page, "Share");
    await button(page, "Create link").click();
    await button(page, "Revoke").waitFor();
    assert.deepEqual(await account.read("Granted/", "Linked/"), ["", ""]);
  });

  test("a shared folder without objects stays visible until it is deleted, which ends its link", async () => {
    const { page, account, link } = await signInWithEmptyShare("keeper", { "a.txt": "a" });
    await shows(page, ["Docs", "a.txt"]);
    await select(page, "Docs");
    await act(page, "Delete");
    await answer(page, "Move to trash");
    await shows(page, ["a.txt"]);
    await account.put({ "Docs/pay.txt": "secret" });
    assert.equal((await fetch(`${link}pay.txt`)).status, 401);
  });

  test("a new folder asks first", async () => {
    const { page, account } = await signInWithEmptyShare("founder");
    for (const { reply, marker } of [{ reply: "Cancel", marker: null }, { reply: "Continue and share", marker: "" }]) {
      await button(page, "New folder").click();
      await page.getByRole("textbox", { name: "Name" }).fill("Docs");
      await button(page, "Save").click();
      await answerAbout(page, { name: "Docs", reply });
      assert.deepEqual(await account.read("Docs/"), [marker]);
    }
  });

  test("a rename and a move ask first", async () => {
    const { page, account, link } = await signInWithEmptyShare("renamer", { "Private/pay.txt": "secret", "Work/Docs/plan.txt": "plan" });
    await select(page, "Private");
    await renameSelection(page, "Docs");
    await answerAbout(page, { name: "Docs", reply: "Cancel" });
    assert.deepEqual(await account.read("Private/pay.txt", "Docs/pay.txt"), ["secret", null]);

    await page.reload();
    await shows(page, ["Docs", "Private", "Work"]);
    await go(page, "Work");
    await page.locator(".title", { hasText: "Work" }).waitFor();
    await select(page, "Docs");
    await act(page, "Move");
    await page.locator(".trail button", { hasText: "My files" }).click();
    await button(page, "Move here").click();
    await answerAbout(page, { name: "Docs", reply: "Continue and share" });
    await told(page, "Moved “Docs” to “My files”.");
    assert.equal(await (await fetch(`${link}plan.txt`)).text(), "plan");
  });

  test("a shared folder keeps its empty parent visible, and a rename onto the parent asks first", async () => {
    const { page, account } = await drive.signIn("nester", { files: { "Work/Docs/": "", "Private/Docs/pay.txt": "secret" } });
    await go(page, "Work");
    await select(page, "Docs");
    await shareSelection(page, "friend@example.com");
    await account.delete("Work/Docs/");
    await go(page, "My files");
    await shows(page, ["Private", "Work"]);
    await select(page, "Private");
    await renameSelection(page, "Work");
    await answerAbout(page, { name: "Docs", reply: "Cancel" });
    assert.deepEqual(await account.read("Work/Docs/pay.txt"), [null]);
  });

  test("a folder upload asks first, and a refusal frees the name", async () => {
    const { page, account, link } = await signInWithEmptyShare("uploader");
    const folder = join(drive.folder, "Docs");
    mkdirSync(folder);
    writeFileSync(join(folder, "pay.txt"), "secret");
    await page.setInputFiles("#pick-folder", folder);
    await answerAbout(page, { name: "Docs", reply: "Cancel" });
    await page.locator(".toast").waitFor({ state: "detached" });
    assert.deepEqual(await account.read("Docs/", "Docs/pay.txt"), [null, null]);
    await page.setInputFiles("#pick-folder", folder);
    await answerAbout(page, { name: "Docs", reply: "Continue and share" });
    await go(page, "Docs");
    await shows(page, ["pay.txt"]);
    assert.equal(await (await fetch(`${link}pay.txt`)).text(), "secret");
  });

  test("an upload and a rename ask before they take the name of a shared file", async () => {
    const { page, account } = await drive.signIn("filer", { files: { "a.txt": "a", "b.txt": "b" } });
    await select(page, "a.txt");
    await act(page, "Share");
    await button(page, "Create link").click();
    await button(page, "Revoke").waitFor();
    await account.delete("a.txt");
    await page.reload();
    await select(page, "b.txt");
    await renameSelection(page, "a.txt");
    await answerAbout(page, { name: "a.txt", reply: "Cancel" });
    await page.setInputFiles("#pick", { name: "a.txt", mimeType: "text/plain", buffer: Buffer.from("a") });
    await answerAbout(page, { name: "a.txt", reply: "Cancel" });
    assert.deepEqual(await account.read("a.txt"), [null]);
  });

  test("Uppy asks first", async () => {
    const { page, account } = await signInWithEmptyShare("reviewer");
    const questions: string[] = [];
    page.on("dialog", (dialog) => {
      questions.push(dialog.message());
      void dialog.dismiss();
    });
    await button(page, "Review and add with Uppy").click();
    await page.locator(".uppy-Dashboard-input").first().setInputFiles({ name: "pay.txt", mimeType: "text/plain", buffer: Buffer.from("secret") });
    await page.getByRole("button", { name: "Edit file" }).click();
    await page.getByRole("textbox", { name: "Name" }).fill("Docs/pay.txt");
    await button(page, "Save changes").click();
    await page.getByRole("button", { name: "Upload 1 file" }).click();
    await page.getByRole("button", { name: "Retry upload" }).first().waitFor();
    assert.equal(questions.length, 1);
    assert.match(questions.join(), /“Docs” is shared\./);
    assert.deepEqual(await account.read("Docs/pay.txt"), [null]);
  });
});
