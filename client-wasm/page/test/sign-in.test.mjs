// Single sign-on under a path prefix. sign-in.variants.test.mjs has the other roles, refresh tokens and the failures.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { openTab } from "./browser.mjs";
import { HOUR_S, startWithProvider } from "./provider.mjs";

test("single sign-on under a path prefix", async (t) => {
  const { node, url, provider, store } = await startWithProvider(t, "/storage/");
  const tab = await openTab(t);
  const { page } = tab;
  const folder = `${url}#/files/photos?prefix=trips/`;
  /** @type {URL[]} */
  const requested = [];
  page.on("request", (request) => requested.push(new URL(request.url())));

  await tab.step("an administrator returns to the same folder, and the code stays in neither the address nor the log", async () => {
    await page.goto(folder);
    await tab.sees("Sign in with staff");
    await tab.review("sign-in-with-provider");
    assert(!requested.some(({ pathname }) => pathname.endsWith("/oidc.js")));
    await tab.click("Sign in with staff");
    await tab.click("olga");
    await tab.file("a.txt").waitFor();
    assert.equal(page.url(), folder);
    assert.match(await page.locator(".account").innerText(), /Olga Operator\s+Administrator/);
    await tab.review("signed-in-person");
    const response = requested.find(({ searchParams }) => searchParams.has("code")) ?? assert.fail("no response");
    for (const name of ["code", "state"]) assert(!node.log().includes(String(response.searchParams.get(name))), `the log has the ${name}`);
  });

  await tab.step("an upload outlasts its token, through a popup", async () => {
    const buffer = randomBytes(2 << 20);
    await page.route("**/holdfast.v1.Chunks/Write", async (route) => {
      await page.evaluate(`Date.now = () => new Date().getTime() + ${1_000 * HOUR_S}; undefined`);
      await route.continue();
    });
    await tab.field("Files to upload").setInputFiles({ name: "film", mimeType: "video/webm", buffer });
    await tab.sees("Your sign-in has expired");
    await tab.review("sign-in-expired");
    assert(!(await store.head("trips/film")));
    await tab.confirm("Sign in again");
    await tab.sees("1 of 1 file uploaded");
    assert(buffer.equals(new Uint8Array(await (await store.get("trips/film")).arrayBuffer())));
    assert.deepEqual(provider.grants, ["authorization_code", "authorization_code"]);
  });

  await tab.step("signing out leaves no token", async () => {
    await tab.click("Sign out");
    await tab.sees("Sign in with staff");
    assert.equal(await page.evaluate(() => localStorage.length + sessionStorage.length), 0);
  });
});
