// Name order, the search in subfolders, folder links, grants and the phone's menu, on a secured node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { ISSUER, jwt, SECRET } from "./jwt.mjs";
import { consoleUrl, initSecrets, startNode, until } from "./nodes.mjs";
import { landscape } from "./pictures.mjs";

const HOME = "users/ann/";
const RULES = `[grants]
email = { claim = "email", verified = "email_verified" }
groups = ["teams"]

[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "create", "replace", "delete", "share", "grant"]

[[allow]]
prefix = "common/"
verbs = ["read", "list"]

[[allow]]
prefix = "common/"
verbs = ["create", "delete"]
owner = true
`;

test("a team drive", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  await new Admin({ endpoints: node.url, token }).setIssuer({ name: "default", url: ISSUER, audience: "app", secret: SECRET });
  const store = new Store({ endpoints: node.url, bucket: "drive", token });
  const bob = store.withToken(jwt("bob"));
  await store.buckets.create("drive", RULES);
  for (const name of ["Ultra.txt", "circle.txt", "day 10.txt", "trip 2/beach.txt", "trip/Beach bar.txt", "trip/plan.txt"]) {
    const { modified } = await store.put(HOME + name, name);
    await until(() => Date.now() > modified.getTime());
  }
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  const home = () => page.goto(`${url}#/files/drive?prefix=${HOME}`);
  /** @param {string[]} names */
  const shows = (...names) => until(async () => `${await page.locator("[role=grid] bdi").allTextContents()}` === `${names}`);

  await tab.step("names are in natural order, also those that arrive later", async () => {
    await home();
    await tab.signIn(jwt("ann"));
    await shows("trip", "trip 2", "circle.txt", "day 10.txt", "Ultra.txt");
    await store.putMany(["Day 2.txt", "école.txt", "zoo.txt", "circle.txt"].map((name) => ({ key: HOME + name, body: "new" })));
    await shows("trip", "trip 2", "circle.txt", "Day 2.txt", "day 10.txt", "école.txt", "Ultra.txt", "zoo.txt");
  });

  await tab.step("a search covers subfolders, newest first, and follows a delete", async () => {
    await tab.field("Match").selectOption("In subfolders");
    await tab.field("Search names").fill("BEACH");
    await shows("beach.txt", "Beach bar.txt");
    await tab.field("Sort").selectOption("Newest first");
    await shows("Beach bar.txt", "beach.txt");
    await tab.field("Select beach.txt").click();
    await tab.review("find");
    await tab.click("Delete");
    await tab.confirm("Delete");
    await shows("Beach bar.txt");
    await tab.field("Search names").fill("");
    await tab.field("Match").selectOption("Contains");
  });

  await tab.step("a folder's link lists and opens its files", async () => {
    await tab.field("Select trip").click();
    await tab.click("Share selection");
    await tab.click("Create link");
    const link = await tab.field("Link").inputValue();
    await tab.review("folder-link");
    assert.match(await (await fetch(link)).text(), /plan\.txt/);
    assert.equal(await (await fetch(`${link}plan.txt`)).text(), "trip/plan.txt");
  });

  await tab.step("a folder's link can be limited to a picture size", async () => {
    await store.put(`${HOME}trip/hills.png`, new Uint8Array(await landscape(1, "png")), { contentType: "image/png" });
    await tab.field("Opens").selectOption("800");
    await tab.click("Create link");
    await tab.sees("pictures up to 800 × 800 pixels");
    const response = await fetch(`${await tab.field("Link").first().inputValue()}hills.png`);
    assert.equal(new DataView(await response.arrayBuffer()).getUint32(16), 800, "the width in the PNG's header");
  });

  await tab.step("a user shares with each kind of recipient, but not another's folder", async () => {
    await tab.click("Share with people", "link");
    const forms = { user: { User: "bob" }, email: { Address: "cat@example.com" }, group: { Claim: "teams", Group: "<b>red</b>" }, invitation: {} };
    for (const [kind, fields] of Object.entries(forms)) {
      await tab.click("New grant");
      await tab.field("Share with").selectOption(kind);
      for (const [label, value] of Object.entries(fields)) await tab.field(label).fill(value);
      await tab.confirm("Create grant");
    }
    await tab.sees("Group <b>red</b> of teams");
    await tab.review("grants");
    await store.withToken(jwt("dan")).grants.accept(await tab.field(`Invitation to ${HOME}trip/`).inputValue());
    await tab.click("New grant");
    await tab.field("Path").fill("users/bob/");
    await tab.field("User").fill("dan");
    await tab.click("Create grant");
    await tab.front.getByRole("alert").waitFor();
    await tab.review("grant-form");
    await tab.confirm("Cancel");
  });

  await tab.step("a grant's role changes", async () => {
    await tab.click(`Change role of User bob on ${HOME}trip/`);
    await tab.review("role");
    await tab.confirm("Make editor");
    await page.getByRole("row", { name: "User bob" }).getByText("Editor").waitFor();
  });

  await tab.step("a renamed folder keeps its sharing, and asks before it ends a version's link", async () => {
    const { key, version } = await store.put(`${HOME}trip/draft.txt`, "");
    await store.shares.create(key, { version });
    await home();
    await tab.field("Select trip").click();
    await tab.click("Rename");
    await tab.field("New path").fill(`${HOME}tour`);
    await tab.click("Rename");
    await tab.sees("Sharing that will end for good: 1 link.");
    assert.equal((await store.shares.list(`${HOME}trip/`)).length, 3);
    await tab.review("rename-shared");
    await tab.confirm("Rename anyway");
    await tab.sees("Sharing that has ended: 1 link.");
    assert.deepEqual((await store.shares.list("")).map((link) => link.key), Array(2).fill(`${HOME}tour/`));
    assert.deepEqual((await store.grants.list("")).map(({ path }) => path), Array(4).fill(`${HOME}tour/`));
    await tab.click("Sign out");
  });

  await tab.step("an administrator tries a request through a grant, and revokes it on a phone", async () => {
    await tab.signIn(token);
    await tab.click("Grants", "link");
    const id = await page.getByRole("row", { name: "User bob" }).getByTitle("Grant ID").innerText();
    await tab.click("Rules", "link");
    await tab.field("Claims (JSON)").fill('{"sub": "bob"}');
    await tab.field("Object key").fill(`${HOME}tour/plan.txt`);
    await tab.click("Try request");
    await tab.sees(/^Denied/);
    await tab.field("Through a grant").fill(id);
    await tab.click("Try request");
    await tab.sees(/^Allowed/);
    await tab.review("explain-grant");
    await page.setViewportSize({ width: 375, height: 800 });
    await tab.click("Menu");
    await tab.review("menu");
    await tab.click("Grants", "link");
    await tab.click(`Revoke User bob on ${HOME}tour/`);
    await tab.confirm("Revoke grant");
    await assert.rejects(bob.through(id).get(`${HOME}tour/plan.txt`), { code: "forbidden" });
  });

  await tab.step("deleting a selection ends its folders' sharing, and says so before and after", async () => {
    await store.put(`${HOME}work/a.txt`, "");
    await store.shares.create(`${HOME}work/a.txt`);
    await home();
    for (const name of ["tour", "work", "circle.txt"]) await tab.field(`Select ${name}`).click();
    await tab.click("Delete");
    await tab.sees("Sharing that will end for good: 3 grants and 3 links.");
    await tab.review("delete-shared");
    await tab.confirm("Delete");
    await tab.sees("Sharing that has ended: 3 grants and 3 links.");
    await tab.review("ended-sharing");
    assert.deepEqual([await store.grants.list(""), await store.shares.list("")], [[], []]);
  });

  await tab.step("a delete says so if its folder stays shared", async () => {
    await store.withToken(jwt("ann")).put("common/x/own", "");
    await store.put("common/x/other", "");
    await store.shares.createFolder("common/x/");
    await page.setViewportSize({ width: 1280, height: 800 });
    await tab.click("Sign out");
    await page.goto(`${url}#/files/drive?prefix=common/`);
    await tab.signIn(jwt("ann"));
    await tab.field("Select x").click();
    await tab.click("Delete");
    await tab.sees("Some sharing here ends only if all of its files can be deleted.");
    // A teammate's file is there whenever the node looks, but not when the page lists the folder.
    await page.route("**/*.Folders/Unshare", async (route) => {
      await store.put("common/x/other", "");
      const response = await route.fetch();
      await store.delete("common/x/other");
      await route.fulfill({ response });
    });
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
    await tab.sees("common/x/ is still shared");
  });
});
