// Creates the starter app, deploys it, and uses it in Chromium. The deploy's build also type-checks the template.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";

import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { RESOLVE_SITES } from "../sites/sites.mjs";
import { App, outputOf } from "./app.mjs";
import { addPhoto, collectProblems, deletePhoto, PHONE_PHOTO, signIn } from "./visitor.mjs";

test("a deployed starter signs a user in, and keeps their photo private", async (t) => {
  const scope = Scope.of(t);
  const app = await App.prepare(scope);
  const output = outputOf(await app.deploy());
  assert.match(output, /added rule: users of "default" may .* under "users\/\{sub\}\/"/);
  assert.match(output, /nothing new in "my-app"/);
  assert(output.includes(`The app is live at ${app.url}`), output);
  const built = readdirSync(app.path("dist/assets")).map((name) => app.read(`dist/assets/${name}`)).join();
  assert.doesNotMatch(built, /development-user|token\?user|admin\.key/);

  const browser = await launchChromium(scope, [RESOLVE_SITES]);
  const page = await browser.newPage();
  const problems = collectProblems(page);
  const response = await page.goto(app.url);
  assert.match(response.headers()["content-security-policy"], /^script-src 'self'/);
  await signIn(page, "ann/1");
  await addPhoto(page);

  const [{ key }] = await app.node.list("my-app");
  assert.match(key, /^users\/ann%2F1\/[\w-]+\/IMG 0001\.HEIC$/);
  assert.deepEqual(await app.node.cli.get(`my-app/${key}`), PHONE_PHOTO.buffer);
  assert.equal((await app.node.object("GET", `my-app/${key}`, { token: null })).status, 401);

  await deletePhoto(page, PHONE_PHOTO.name);
  assert.deepEqual(await app.node.list("my-app"), []);
  assert.deepEqual(problems, []);
});
