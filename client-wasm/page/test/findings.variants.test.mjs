// States that take a cluster long to reach, written into a real node's replies.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { create, fromBinary, toBinary } from "../../js/node_modules/@bufbuild/protobuf/dist/esm/index.js";
import { ListKeysResponseSchema } from "../../js/src/generated/holdfast/v1/access_pb.js";
import { FindingSchema, StatusResponseSchema } from "../../js/src/generated/holdfast/v1/cluster_pb.js";
import { openTab, reviews } from "./browser.mjs";
import { consoleUrl, initSecrets, startNode } from "./nodes.mjs";

/** @import { DescMessage, MessageShape } from "../../js/node_modules/@bufbuild/protobuf/dist/esm/index.js" */

reviews.wanted = /./;

const FINDINGS = [
  { code: "disk-down", severity: "critical", problem: "b.example:/mnt/<b>`1</b> has failed", remedy: "run `holdfast disk add <i>` there" },
  { code: "backup", severity: "warning", problem: "no backup is recorded", remedy: `run \`holdfast backup /${"long".repeat(20)}\`` },
];

test("findings, maintenance and retired keys", async (t) => {
  const { flag, token } = initSecrets();
  const { url } = await startNode(t, [flag]);
  const admin = new Admin({ endpoints: url, token });
  const retired = await admin.createKey({ name: "before" });
  await admin.createKey({ name: "after" });
  const tab = await openTab(t);
  const { page } = tab;
  let isOlder = false;
  await editReplies(page, "ListKeys", ListKeysResponseSchema, (keys) => keys.retiredIds.push(retired.id));
  await editReplies(page, "Status", StatusResponseSchema, (status) => {
    status.unixMs = isOlder ? 0n : 1n;
    status.findings = isOlder ? [] : FINDINGS.map((finding) => create(FindingSchema, finding));
    status.warnings = ["a repeated warning"];
    status.accessWarning = "a repeated access warning";
    for (const node of status.nodes) {
      node.peerAddress = "b.example:7071";
      node.folder = "/mnt/2";
      node.maintenanceUntilUnixMs = BigInt(Date.UTC(2100, 5));
    }
  });
  await page.goto(`${await consoleUrl(t, url)}#/cluster`);
  await tab.signIn(token);

  await tab.step("findings replace the warnings, and only their commands are markup", async () => {
    const critical = page.getByRole("alert");
    assert.equal(await critical.innerText(), "Critical (disk-down): b.example:/mnt/<b>`1</b> has failed\nRemedy: run holdfast disk add <i> there");
    assert.equal(await critical.locator("code").innerText(), "holdfast disk add <i>");
    await page.getByRole("status").getByText("no backup is recorded").waitFor();
    assert.equal(await page.getByText("repeated").count(), 0);
  });

  await tab.step("a node shows its machine, folder and maintenance", async () => {
    await page.getByRole("table", { name: "Nodes" }).getByRole("row", { name: /b\.example:.mnt.2.*In maintenance until .*2100/ }).waitFor();
    await tab.review("cluster-findings", 1_300);
  });

  await tab.step("an older node's warnings show once each", async () => {
    isOlder = true;
    await tab.sees("a repeated warning");
    assert.equal(await page.getByText("repeated").count(), 2);
  });

  await tab.step("only the retired key is marked", async () => {
    await tab.click("Keys", "link");
    assert.match(await page.getByRole("row", { name: "No longer works" }).innerText(), /before/);
    await tab.review("keys-retired");
  });
  await page.unrouteAll({ behavior: "ignoreErrors" });
});

/** Lets `edit` change the message in each successful grpc-web reply to `method`.
 * @template {DescMessage} Schema
 * @param {import("playwright-core").Page} page @param {string} method @param {Schema} schema
 * @param {(message: MessageShape<Schema>) => unknown} edit */
function editReplies(page, method, schema, edit) {
  return page.route(`**/holdfast.v1.*/${method}`, async (route) => {
    const header = Buffer.alloc(5);
    const response = await route.fetch();
    const body = await response.body();
    if (body[0] !== 0) return route.fulfill({ response });
    const end = header.length + body.readUInt32BE(1);
    const message = fromBinary(schema, body.subarray(header.length, end));
    edit(message);
    const edited = toBinary(schema, message);
    header.writeUInt32BE(edited.length, 1);
    return route.fulfill({ contentType: "application/grpc-web+proto", body: Buffer.concat([header, edited, body.subarray(end)]) });
  });
}
