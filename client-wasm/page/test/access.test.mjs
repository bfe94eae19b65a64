import assert from "node:assert/strict";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { ISSUER, jwt, SECRET } from "./jwt.mjs";
import { consoleUrl, initSecrets, startNode, until } from "./nodes.mjs";

test("access on a secured node", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const admin = new Admin({ endpoints: node.url, token });
  await admin.setIssuer({ url: ISSUER, audience: "app", secret: SECRET });
  const store = new Store({ endpoints: node.url, bucket: "photos", token });
  await store.put("users/ann/a.txt", "of ann");
  await store.put("users/bob/b.bin", new Uint8Array(950 << 10));
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  let requested = "";
  page.on("request", (request) => {
    requested += request.url();
  });
  const views = () => page.getByRole("navigation", { name: "Main" }).getByRole("link").allInnerTexts();
  const scoped = { id: "", token: "" };

  await tab.step("a wrong token is refused; the right one survives a reload", async () => {
    await page.goto(url);
    await tab.signIn("wrong");
    await tab.sees(/\(request id [0-9a-f]{16}\)$/);
    await tab.review("sign-in");
    await tab.signIn(token);
    await tab.sees("photos");
    await page.reload();
    await tab.sees("Private");
    await tab.review("buckets");
    await tab.click("Delete photos");
    await tab.click("Delete bucket");
    await page.getByRole("alert").waitFor();
    await tab.confirm("Cancel");
  });

  await tab.step("draft rules can be tried, and do not overwrite another edit unnoticed", async () => {
    await tab.click("Rules", "link");
    const editor = tab.field("Rules in TOML or JSON");
    await editor.fill("nonsense = 1");
    await tab.click("Save rules");
    await tab.sees("line 1");
    await tab.click("Discard");
    await tab.click("User folders");
    await tab.click("Bucket quota");
    await editor.fill((await editor.inputValue()).replace("1Gi", "1Mi"));
    await tab.click("Try request");
    await tab.sees(/^Allowed/);
    await tab.review("rules");
    await tab.field("Claims (JSON)").fill('{"sub": "bob"}');
    await tab.click("Try request");
    await tab.sees(/^Denied/);
    await store.buckets.configure("photos", "# another edit");
    await tab.click("Save rules");
    await tab.sees("changed elsewhere");
    await tab.click("Save rules");
    await tab.sees(/^Saved$/);
  });

  await tab.step("saving shows what changed and likely mistakes, until the next edit", async () => {
    const editor = tab.field("Rules in TOML or JSON");
    const mistaken = '[[allow]]\nprefix = "shared/ "\nverbs = ["read"]\nissuer = "Default"\n';
    await editor.fill(`${await editor.inputValue()}\n${mistaken}`);
    await tab.click("Save rules");
    await tab.sees('added rule: users of "Default" may read under "shared/ "');
    await tab.sees('rule 2: there is no issuer "Default"');
    await tab.review("rules-saved", 1_000);
    await tab.click("Team folders");
    await page.getByText("What changed").waitFor({ state: "detached" });
    await tab.click("Discard");
  });

  await tab.step("no template lifts a rule's limits, or repeats a setting", async () => {
    const editor = tab.field("Rules in TOML or JSON");
    const saved = await editor.inputValue();
    await tab.click("Grants");
    const config = await editor.inputValue();
    const ann = new Store({ endpoints: node.url, bucket: "templates", token: jwt("ann") });
    await store.buckets.configure("templates", config);
    const grant = await ann.grants.create("users/ann/", { to: { user: "bob" }, role: "editor" });
    for (const writer of [ann, ann.withToken(jwt("bob")).through(grant)]) {
      await writer.put("users/ann/small", "x");
      await assert.rejects(writer.put("users/ann/big", new Uint8Array(2 << 20)), { code: "quota-exceeded" });
    }
    /** @param {string} name */
    const isOffered = (name) => page.getByRole("button", { name, exact: true }).isEnabled();
    await editor.fill('trash = "7d"\npublic-read = false\n\n[[allow]]\nprefix = ""\nverbs = ["create"]\nmax_size = "1Mi"');
    for (const name of ["Trash", "Public read", "User folders"]) assert.equal(await isOffered(name), false, name);
    await editor.fill('[[allow]]\nprefix = "inbox/"\nverbs = ["create"]\nquota = "1Mi"');
    for (const name of ["Trash", "Bucket quota", "User folders"]) assert.equal(await isOffered(name), true, name);
    await tab.click("Discard");
    assert.equal(await editor.inputValue(), saved);
    await ann.delete("users/ann/small");
    await store.buckets.delete("templates");
  });

  await tab.step("quotas show each user's usage", async () => {
    await tab.click("Quotas", "link");
    await page.getByRole("row", { name: /users\/bob\/.*950 KiB of 1 MiB/ }).waitFor();
    await tab.sees("951 KiB of 100 GiB");
    await tab.review("quotas");
  });

  await tab.step("an unfinished upload is listed, counted and aborted", async () => {
    let isSent = false;
    const interrupted = new Store({
      endpoints: node.url,
      bucket: "photos",
      token,
      fetch(url, init) {
        isSent ||= String(url).endsWith("/Complete");
        return isSent ? new Promise(() => undefined) : fetch(url, init);
      },
    });
    const put = assert.rejects(interrupted.put("videos/holiday.webm", new Uint8Array(3 << 20)));
    await until(() => isSent);
    await Promise.all([interrupted.close(), put]);
    await until(async () => (await store.usage()).uploadBytes > 0);
    await tab.click("Refresh");
    await page.locator(".stat", { hasText: /Unfinished uploads\s*3 MiB/ }).waitFor();
    await tab.click("Uploads", "link");
    await page.getByRole("row", { name: /videos\/holiday\.webm.*Chunked.*3 MiB/ }).waitFor();
    await tab.review("unfinished-uploads");
    await tab.click("Abort videos/holiday.webm");
    await tab.review("abort-upload");
    await tab.confirm("Abort upload");
    await tab.sees("No unfinished uploads");
    await until(async () => (await store.usage()).uploadBytes === 0);
  });

  await tab.step("keys are created and revoked", async () => {
    const old = await admin.createKey({ name: "old-operator", role: "admin" });
    await tab.click("Keys", "link");
    await tab.click("New key");
    await tab.field("Name").fill("thumbnailer");
    await tab.field("Bucket").fill("photos");
    await tab.field("Prefix").fill("users/ann/");
    await tab.field("delete").uncheck();
    for (const verb of ["share", "history", "purge"]) assert.equal(await tab.field(verb).isChecked(), false);
    await tab.click("Add scope");
    await tab.field("Bucket").last().fill("thumbnails");
    await tab.click("Add scope");
    await tab.click("Remove last scope");
    await tab.review("key-form", 1_000);
    await tab.click("Create key");
    scoped.id = await tab.field("Key ID (S3 access key ID)").inputValue();
    scoped.token = await tab.field("Token (S3 secret access key)").inputValue();
    await tab.review("key-created");
    await tab.confirm("Done");
    await tab.sees(scoped.id);
    await page.getByRole("cell", { name: "photos/users/ann/ read, list, create, replace thumbnails/ read, list, create, replace, delete" }).waitFor();
    await tab.review("keys");
    await tab.click("Revoke old-operator");
    await tab.confirm("Revoke key");
    await assert.rejects(new Admin({ endpoints: node.url, token: old.token }).status(), { code: "unauthenticated" });
  });

  await tab.step("a backup key is marked once it has expired", async () => {
    await tab.click("New key");
    await tab.field("Name").fill("nightly");
    await tab.field("Role").selectOption("backup");
    await tab.field("Expires").selectOption("In 1 day");
    await tab.click("Create key");
    await tab.sees("Key created");
    await tab.confirm("Done");
    const row = page.getByRole("row", { name: /nightly.*Backup.*read-only/ });
    assert.doesNotMatch(await row.innerText(), /Never|Expired/);
    await page.evaluate("Date.now = () => new Date().getTime() + 2 * 86_400_000; undefined");
    await tab.click("New key");
    await tab.confirm("Cancel");
    await row.getByText("Expired").waitFor();
    await tab.review("keys-expired");
    await page.reload();
    await tab.click("Sign out");
  });

  await tab.step("a monitor key sees only the cluster, without controls", async () => {
    await tab.signIn((await admin.createKey({ name: "prometheus", role: "monitor" })).token);
    await tab.sees(/Total [\d.]+\/s/);
    assert.deepEqual(await views(), ["Cluster"]);
    assert.equal(await page.locator("main button").count(), 0);
    await tab.click("Sign out");
  });

  await tab.step("a data key works within its scope until it is revoked", async () => {
    await tab.signIn(scoped.token);
    await tab.field("Bucket").fill("photos");
    await tab.field("Prefix").fill("users/ann/");
    assert.deepEqual(await views(), ["Files", "Links", "Grants"]);
    await tab.review("open-bucket");
    await tab.click("Open");
    await tab.field("Select a.txt").click();
    await tab.click("Delete");
    await tab.click("Delete");
    await tab.sees(/may not delete.*\(request id \w+\)$/);
    await admin.revokeKey(scoped.id);
    await tab.sees("expired or was revoked");
  });

  await tab.step("a user shares a file, hits the quota, and cannot list other folders", async () => {
    await tab.signIn(jwt("ann"));
    await tab.file("a.txt").click();
    await tab.click("Share");
    await tab.click("Create link");
    await tab.sees("A signed link needs only");
    await tab.field("Kind of link").selectOption("signed");
    assert.equal(await (await fetch(await tab.field("Link").inputValue())).text(), "of ann");
    await tab.review("share");
    await tab.confirm("Done");
    await tab
      .field("Files to upload")
      .setInputFiles({ name: "big", mimeType: "text/plain", buffer: Buffer.alloc(2 << 20) });
    await tab.sees("quota");
    await tab.click("users", "link");
    await tab.sees("Access denied");
    await tab.review("denied");
    await store.buckets.configure("photos", { allow: [{ prefix: "", verbs: ["list"] }] });
    await tab.click("Try again");
    await tab.file("bob").waitFor();
  });

  await tab.step("a refused bulk delete says that it has stopped", async () => {
    await store.buckets.configure("photos", {
      allow: [
        { prefix: "", verbs: ["list"] },
        { prefix: "users/bob/open/", verbs: ["delete"] },
      ],
    });
    for (const name of ["a", "b"]) await store.put(`users/bob/open/${name}`, "x");
    await tab.field("Select bob").click();
    await tab.click("Delete");
    await tab.click("Delete");
    await tab.sees(/^Stopped: 2 files deleted\.$/);
    await tab.sees("No rule allows this user to delete");
    await tab.confirm("Close");
  });

  await tab.step("no token was in a URL, and signing out leaves none", async () => {
    await tab.click("Sign out");
    assert(!requested.includes(token) && !requested.includes(scoped.token));
    assert.equal(await page.evaluate(() => localStorage.length + sessionStorage.length + document.cookie.length), 0);
  });
});
