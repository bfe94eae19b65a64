// Issuers, share links and permanent links, on a secured node.

import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { ISSUER, jwt, SECRET } from "./jwt.mjs";
import { consoleUrl, initSecrets, startNode } from "./nodes.mjs";

const KEY = "users/ann/a.txt";

/** @param {string} link */
async function read(link) {
  const response = await fetch(link);
  const text = await response.text();
  return response.ok ? text : "refused";
}

test("sharing on a secured node", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const admin = new Admin({ endpoints: node.url, token });
  const store = new Store({ endpoints: node.url, bucket: "photos", token });
  await store.put(KEY, "first");
  await store.put(`${KEY}.old`, "other");
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
  const links = page.getByRole("list", { name: "Share links" }).getByRole("listitem");
  const made = { lasting: "", pinned: "" };

  await tab.step("an issuer is added, and not overwritten by another of its name", async () => {
    await page.goto(`${url}#/issuers`);
    await tab.signIn(token);
    await tab.sees("No issuers yet");
    await tab.click("New issuer");
    await tab.field("URL").fill(ISSUER);
    await tab.field("Audience").fill("typo");
    await tab.field("Keys").selectOption("Shared secret");
    await tab.field("Secret").fill("short");
    await tab.click("Save issuer");
    await page.getByRole("alert").getByText("at least 32 bytes").waitFor();
    await tab.field("Secret").fill(SECRET);
    await tab.confirm("Save issuer");

    await tab.click("New issuer");
    await tab.field("URL").fill("https://staff.invalid");
    await tab.field("Audience").fill("console");
    await tab.field("Keys").selectOption("Public key");
    const { publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    await tab.field("Public key").fill(`${publicKey.export({ type: "spki", format: "pem" })}`);
    await tab.field("Algorithms").fill("ES256");
    await tab.click("Save issuer");
    await tab.sees("already exists");
    await tab.review("issuer-form", 900);
    await tab.field("Name").fill("staff");
    await tab.confirm("Save issuer");
    await tab.review("issuers");
  });

  await tab.step("issuers are changed and deleted", async () => {
    await tab.click("Change default");
    await tab.field("Audience").fill("app");
    await tab.field("Secret").fill(SECRET);
    await tab.confirm("Save issuer");
    await tab.click("Delete staff");
    await tab.confirm("Delete issuer");
    assert.deepEqual((await admin.listIssuers()).map(({ name, audience }) => [name, audience]), [["default", "app"]]);
  });

  await tab.step("the templates for sharing and image sizes are valid", async () => {
    await tab.click("Rules", "link");
    for (const name of ["User folders", "Share links", "Image sizes", "Save rules"]) await tab.click(name);
    await tab.sees(/^Saved$/);
    await tab.field("Action").selectOption("share");
    await tab.click("Try request");
    await tab.sees(/^Allowed/);
    await tab.click("Files", "link");
    await tab.sees("200, 400, 800, 1200x630");
    await tab.click("Sign out");
  });

  await tab.step("a user creates and copies links, for the content or for the name", async () => {
    await store.shares.create(KEY);
    await new Store({ endpoints: node.url, bucket: "photos", token: jwt("ann") }).shares.create(`${KEY}.old`);
    await page.goto(`${url}#/files/photos?prefix=users/ann/`);
    await tab.signIn(jwt("ann"));
    await tab.file("a.txt").click();
    await tab.click("Share");
    await tab.sees("No share links yet");
    const follows = tab.field("Also later files of this name");
    assert.equal(await follows.isChecked(), false);
    await follows.check();
    await tab.click("Create link");
    await tab.click("Copy");
    await tab.sees("Copied");
    made.lasting = await page.evaluate(() => navigator.clipboard.readText());
    await tab.field("Expires").selectOption("In 30 days");
    await follows.uncheck();
    await tab.click("Create link");
    made.pinned = await links.filter({ hasText: /Expires.*shared content only/ }).getByLabel("Link").inputValue();
    await tab.review("share-links");
    assert.equal(await tab.field("Permanent link").count(), 0);
    assert.deepEqual([await read(made.lasting), await read(made.pinned)], ["first", "first"]);
    await store.put(KEY, "second");
    assert.deepEqual([await read(made.lasting), await read(made.pinned)], ["second", "refused"]);
    const expires = (await store.shares.list(KEY)).find(({ pinned }) => pinned)?.expires;
    assert.equal(Math.round((Number(expires) - Date.now()) / 86_400_000), 30);
  });

  await tab.step("revoking a link leaves the others", async () => {
    const revoke = links.filter({ hasText: "Expires " }).filter({ hasText: "shared content" }).getByText("Revoke");
    await revoke.click();
    await tab.press("Escape");
    await revoke.click();
    await tab.review("revoke-link");
    await tab.click("Revoke link");
    await page.getByRole("dialog", { name: "Revoke this link?" }).waitFor({ state: "detached" });
    assert.equal(await links.count(), 1);
    assert.equal(await read(made.lasting), "second");
    await tab.confirm("Done");
    await tab.click("Links", "link");
    await tab.sees(`${KEY}.old`);
    assert.equal(await page.locator("tbody tr").count(), 2);
    await tab.click("Sign out");
  });

  await tab.step("an administrator sees and revokes everybody's links", async () => {
    await tab.signIn(token);
    await page.getByRole("row", { name: /root/ }).waitFor();
    await tab.review("links");
    await page.getByRole("row", { name: /user:default:ann/ }).getByLabel(`Revoke the link to ${KEY}`, { exact: true }).click();
    await tab.confirm("Revoke link");
    assert.equal(await read(made.lasting), "refused");
    assert.equal(await page.locator("tbody tr").count(), 2);
  });

  await tab.step("a file in a public bucket has a permanent link", async () => {
    await store.buckets.configure("photos", { publicRead: true });
    await page.goto(`${url}#/files/photos?prefix=users/ann/`);
    await tab.file("a.txt").click();
    await tab.click("Share");
    const link = await tab.field("Permanent link").inputValue();
    assert.deepEqual([link, await read(link)], [`${url}o/photos/${KEY}`, "second"]);
    await tab.review("share-public");
    await tab.confirm("Done");
    await tab.click("Sign out");
  });

  await tab.step("a user who may only list is told why there are no thumbnails", async () => {
    await store.buckets.configure("photos", { allow: [{ prefix: "", verbs: ["list"] }] });
    await tab.signIn(jwt("bob"));
    await tab.click("Thumbnails");
    await tab.sees("Thumbnails are unavailable");
    await tab.file("a.txt").waitFor();
    await tab.review("thumbnails-denied");
  });
});
