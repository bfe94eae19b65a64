// Follows docs/browser-app.md in Chromium. esbuild stands in for Vite, which tests/install and the gallery cover.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";

import { installLauncher } from "../../client-wasm/server/stage.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { ROOT, snippets } from "./markdown.mjs";
import { openPage } from "./page.mjs";
import { openProject } from "./project.mjs";

const GUIDE = "docs/browser-app.md";
const PACKAGE = join(ROOT, "client-wasm/js");
const require = createRequire(join(PACKAGE, "package.json"));

test("the guide's page uploads a file, links to it, and keeps a second of its name", async (t) => {
  const project = await openProject(t, binary);
  await project.startNode();
  const [html, script] = snippets(GUIDE, "Write the page", ["html", "js"]);
  const page = await openPage(t, project, html, { "main.js": script });
  const buffer = randomBytes(1_500_000);
  await page.setInputFiles("input", { name: "my cat.png", mimeType: "image/png", buffer });
  const response = await fetch(await page.getByRole("link", { name: "my cat.png" }).getAttribute("href"));
  assert(buffer.equals(Buffer.from(await response.arrayBuffer())));
  assert.equal(await page.getAttribute("progress", "value"), "1");
  await page.setInputFiles("input", { name: "my cat.png", mimeType: "image/png", buffer: randomBytes(10) });
  await page.getByRole("link", { name: "my cat.png" }).nth(1).waitFor();
});

test("the guide's gallery shows, shares and hides a photo", async (t) => {
  const project = await openProject(t, binary);
  const [rules, command, store] = snippets(GUIDE, "Give each user a folder", ["toml", "sh", "js"]);
  const [html, main, photo] = snippets(GUIDE, "Show private photos", ["html", "jsx", "jsx"]);
  writeFileSync(join(project.folder, "rules.toml"), rules);
  const [port, tokenPort] = project.localize("localhost:7070 localhost:7071").match(/\d+/g);
  const launcher = `node ${installLauncher(project.folder, binary)} --port ${port} --token-port ${tokenPort}`;
  // The project kills its programs, which would leave the launcher's node running.
  const server = project.background(command.replace("npx holdfast-server", launcher));
  try {
    await until("the store is ready", () => server.stdout.includes("Ctrl-C") || server.status !== undefined);
    assert.equal(server.status, undefined, server.stderr);
    await operateGallery(await openPage(t, project, html, { "main.jsx": main, "photo.jsx": photo, "store.js": store }));
  } finally {
    server.kill("SIGTERM");
    await server.exited;
  }
});

async function operateGallery(page) {
  const sharp = require("sharp");
  const buffer = await sharp({ create: { width: 2000, height: 1000, channels: 3, background: "teal" } }).jpeg().toBuffer();
  const download = async (url) => Buffer.from(await (await fetch(url)).arrayBuffer());
  await page.setInputFiles("input", [
    { name: "my cat.jpg", mimeType: "image/jpeg", buffer },
    { name: "notes.txt", mimeType: "text/plain", buffer },
  ]);
  await page.getByText(/notes\.txt: .*type/).waitFor();
  await page.waitForFunction(() => document.querySelector("img")?.naturalHeight === 200);
  await page.waitForFunction((bytes) => document.querySelector("meter")?.value === bytes, buffer.length);
  assert.equal((await sharp(await download(await page.getAttribute("figure > a", "href"))).metadata()).width, 1600);

  await page.getByText("Links").click();
  await page.getByRole("button", { name: "Create link" }).click();
  const link = await page.getAttribute("details a", "href");
  assert.equal((await sharp(await download(link)).metadata()).width, 1600);
  await page.getByRole("button", { name: "Revoke" }).click();
  await page.locator("details a").waitFor({ state: "detached" });
  assert.equal((await fetch(link)).status, 401);

  await page.goto(`${page.url()}?user=bob`);
  await page.setInputFiles("input", { name: "dog.jpg", mimeType: "image/jpeg", buffer });
  assert.match(await page.getByRole("img").getAttribute("alt"), /^users\/bob\/.*dog\.jpg$/);
  await page.setInputFiles("input", { name: "dog.jpg", mimeType: "image/jpeg", buffer });
  await page.getByRole("img").nth(1).waitFor();

  // By its path, so that the browser chooses the type.
  await page.setInputFiles("input", join(ROOT, "tests/images/heic/phone.heic"));
  await page.waitForFunction(() => document.querySelector("img[alt$='phone.heic']")?.naturalHeight > 0);
}
