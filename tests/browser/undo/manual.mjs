// The snippets of docs/javascript.md in Chromium, where the calls load on demand, and expiry through holdfast/admin.

import assert from "node:assert/strict";

import { Admin } from "../../../client-wasm/js/dist/admin.js";
import { snippets } from "../../docs/markdown.mjs";
import { launchChromium } from "../../harness/browsers.mjs";
import { serve } from "../serve.mjs";
import { all, contents } from "./deployment.mjs";

export async function manual({ scope, store, folder, optionsFor, adminStore, endpoints, adminKey }) {
  const [everyday, rewinding, expiring] = snippets("docs/javascript.md", "Versions and the trash", ["js", "js", "js"]);
  const [browser, app] = await Promise.all([launchChromium(scope), serve()]);
  scope.defer(app.close);
  const page = await browser.newPage();
  await page.goto(app.url);
  /** Resolves to the printed lines. */
  const run = (snippet) => page.evaluate(`(async () => {
    const [{ Store }, { Admin }] = await Promise.all([import("/dist/browser.js"), import("/dist/admin.js")]);
    const [store, endpoints, adminKey] = [new Store(${JSON.stringify(optionsFor())}), "${endpoints}", "${adminKey}"];
    const lines = [];
    const console = { log: (...words) => lines.push(words.join(" ")) };
    ${snippet.replaceAll("users/ann/", folder).replace(/^import .*/, "")}
    return lines;
  })()`);

  assert.deepEqual([await run(everyday), await contents(store, folder)], [["first"], { "note.txt": "first" }]);
  assert.deepEqual([await run(rewinding), await contents(store, folder)], [[`delete ${folder}note.txt`], {}]);
  await adminStore("photos").put("tmp/a", "a");
  assert.deepEqual(await run(expiring), ["object tmp/a"]);
}

export async function expire({ adminStore, endpoints, adminKey }) {
  const [admin, store] = [new Admin({ endpoints, token: adminKey }), adminStore("expiring")];
  await store.buckets.create("expiring", { versioning: true, expire: [{ id: "old", versionsAfter: "1h", keepVersions: 1 }] });
  for (const body of ["1", "22", "333"]) await store.put("a", body);
  const before = await all(store.versions.list("a"));
  const expired = (options) => all(admin.expire("expiring", options));

  assert.deepEqual(await expired({ dryRun: true, ahead: "2h" }), [{ key: "a", kind: "version", id: before[2].versionId, size: 1, rule: "old" }]);
  assert.deepEqual(await expired({ dryRun: true, ahead: "2h", prefix: "b" }), []);
  assert.deepEqual(await expired({ dryRun: false }), []);
  for (const options of [undefined, {}, { dryRun: false, ahead: "2h" }, { dryRun: false, prefx: "b" }, { dryRun: true, ahead: "soon" }]) {
    assert.throws(() => admin.expire("expiring", options), { name: "AdminError", code: "invalid" });
  }
  await assert.rejects(expired({ dryRun: true, config: { expire: [{ after: "soon" }] } }), { code: "invalid" });
  assert.deepEqual(await all(store.versions.list("a")), before);
}
