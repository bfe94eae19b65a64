// A browser without WebAssembly, as in Safari's Lockdown Mode: it lists and signs, and other calls name the cause, even offline.

import assert from "node:assert/strict";
import { test } from "node:test";

import { serve } from "../../../tests/browser/serve.mjs";
import { launchChromium } from "../../../tests/harness/browsers.mjs";
import { Scope } from "../../../tests/harness/scope.mjs";
import { BUCKET, SecuredNode } from "../../../tests/harness/secured-node.mjs";
import { binary } from "../../../tests/harness/settings.mjs";

const REFUSAL = /^invalid: this runtime has no WebAssembly/;

test("a browser without WebAssembly reads through signed URLs, and cannot put or get", async (t) => {
  const scope = Scope.of(t);
  const node = await SecuredNode.start(scope, binary);
  await node.put("users/ann/cat.txt", "meow");
  const site = await serve(async (path, _request, response) => {
    if (path !== "/blank.html") return false;
    response.setHeader("content-type", "text/html").end("<!doctype html>");
    return true;
  });
  scope.defer(() => site.close());
  const page = await (await launchChromium(scope)).newPage();
  await page.addInitScript("delete globalThis.WebAssembly");
  await page.goto(new URL("/blank.html", site.url).href);

  const reads = await page.evaluate(async (options) => {
    const { Store } = await import("/dist/browser.js");
    globalThis.store = new Store(options);
    const { objects } = await store.listPage("users/ann/");
    const response = await fetch(await store.signedUrl(objects[0].key));
    return response.text();
  }, { endpoints: node.url, bucket: BUCKET, token: node.issuer.token("ann") });
  assert.equal(reads, "meow");

  const failureOf = (method) => page.evaluate(
    (name) => store[name]("users/ann/cat.txt").catch(({ code, message }) => `${code}: ${message}`),
    method,
  );
  for (const isOffline of [false, true]) {
    await page.context().setOffline(isOffline);
    await page.waitForFunction((isOnline) => navigator.onLine === isOnline, !isOffline);
    for (const method of ["put", "get", "delete"]) {
      assert.match(await failureOf(method), REFUSAL, method);
    }
  }
});
