import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, startNode } from "./nodes.mjs";

const PASSWORD = "the-root-password";
const IMPORTED = { name: "shop", bucket: "media", accessKeyId: "shop-uploader", secretAccessKey: "kept-from-minio" };
const DISPOSITION = 'attachment; filename="报告.txt"';

test("public access and imported keys", async (t) => {
  const node = await startNode(t, ["--root-user=root", `--root-password=${PASSWORD}`, "--buckets=assets:download,vault"]);
  const admin = new Admin({ endpoints: node.url, token: PASSWORD });
  const store = new Store({ endpoints: node.url, bucket: "media", token: PASSWORD });
  const tab = await openTab(t);
  const { page } = tab;
  const url = await consoleUrl(t, node.url);
  const anonymousStatus = async () => (await fetch(`${node.url}/o/media/a.txt`)).status;

  await tab.step("an imported key writes through S3, and the package reads the ACL and the file name", async () => {
    await store.buckets.create("media", { acl: "public-read", objectAcls: true, allow: [{ prefix: "inbox/", verbs: ["create"], anonymous: true }] });
    assert.deepEqual(await admin.importKey(IMPORTED), await admin.importKey(IMPORTED));
    await putPublic(node.url, "/media/a.txt");
    const { info, headers } = await store.get("a.txt");
    assert.deepEqual([info.acl, info.contentDisposition], ["public-read", DISPOSITION]);
    assert.equal(headers.get("content-disposition"), (await fetch(`${node.url}/o/media/a.txt`)).headers.get("content-disposition"));
  });

  await tab.step("the lists show every public grant, and imported ids", async () => {
    await store.buckets.create("hyphens", "public-read = true");
    await page.goto(url);
    await tab.signIn(PASSWORD);
    const media = /media.*create under inbox\/.*list all files \(bucket ACL\).*with the ACL public-read/;
    for (const name of [/assets.*read all files/, /hyphens.*read all files/, media, /vault Private/]) {
      await page.getByRole("row", { name }).waitFor();
    }
    await tab.review("public-buckets");
    await tab.click("Keys", "link");
    await tab.sees("S3 access key ID: shop-uploader");
    await tab.review("imported-key");
  });

  await tab.step("editing the settings keeps the ACLs", async () => {
    await page.goto(`${url}#/rules/media`);
    const editor = tab.field("Rules in TOML or JSON");
    await editor.fill((await editor.inputValue()).replace("inbox/", "drop/"));
    await tab.click("Save rules");
    await tab.sees(/^Saved$/);
    assert.deepEqual([await anonymousStatus(), (await fetch(`${node.url}/o/media`)).status], [200, 200]);
  });

  await tab.step("a file's details say whether its ACL counts", async () => {
    await page.goto(`${url}#/files/media`);
    await tab.file("a.txt").click();
    await tab.sees(/^public-read: anyone may read it$/);
    await tab.review("public-file");
    await store.buckets.configure("media", {});
    await page.reload();
    await tab.file("a.txt").click();
    await tab.sees("ignored, because object_acls is off");
    assert.equal(await anonymousStatus(), 401);
  });
});

/** Only S3 sets an ACL. A Version 2 URL is the shortest way to sign for it. @param {string} node @param {string} path */
async function putPublic(node, path) {
  const expires = String(Math.floor(Date.now() / 1_000) + 600);
  const signed = `PUT\n\ntext/plain\n${expires}\nx-amz-acl:public-read\n${path}`;
  const signature = createHmac("sha1", IMPORTED.secretAccessKey).update(signed).digest("base64");
  const query = new URLSearchParams({ AWSAccessKeyId: IMPORTED.accessKeyId, Expires: expires, Signature: signature });
  const headers = { "content-type": "text/plain", "x-amz-acl": "public-read", "content-disposition": Buffer.from(DISPOSITION).toString("latin1") };
  const response = await fetch(`${node}${path}?${query}`, { method: "PUT", headers, body: "hello" });
  assert.equal(response.status, 200, await response.text());
}
