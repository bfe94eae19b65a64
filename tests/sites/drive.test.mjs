// Follows the end of docs/browser-app.md in Chromium. $GALLERY_SHOTS names a folder for screenshots.

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";

import { ROOT, snippets } from "../docs/markdown.mjs";
import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { RESOLVE_SITES } from "./sites.mjs";

const GALLERY = join(ROOT, "client-wasm/gallery/");
// Otherwise the gallery builds a release binary.
process.env.HOLDFAST_NODE_BIN = binary;
const { LocalStack } = await import(`${GALLERY}dev/local-stack.ts`);
const { addPhoto, button, card, loaded, openPdf, screenshot, signInLocally } = await import(`${GALLERY}test/browser.ts`);
const { pdfOf } = await import(`${GALLERY}test/pdfs.ts`);

test("users sign in, upload and share in the team drive, served by the node that stores its files", async (t) => {
  const scope = Scope.of(t);
  const stack = new LocalStack(join(scope.folder, "local"));
  scope.defer(() => stack.stop());
  await stack.start(0);
  const [node, tokens] = [stack.nodeUrl, stack.tokenUrl].map((url) => new URL(url).port);
  const local = { 5441: node, 5442: tokens, ".state": scope.folder, holdfast: binary };
  const script = snippets("docs/browser-app.md", "Deploy the team drive", ["sh"])[0].replace(/544[12]|\.state|holdfast/g, (word) => local[word]);
  // The stack has set these variables in this process.
  const shell = scope.spawn("guide", "bash", ["-ec", `unset NODE_ENV VITE_HOLDFAST_URL VITE_TOKEN_URL; cd "${GALLERY}"\n${script}`]);
  assert.equal(await shell.exited, 0, shell.stderr);

  const browser = await launchChromium(scope, [RESOLVE_SITES]);
  const errors = [];
  async function open(user) {
    const page = await browser.newPage();
    page.on("pageerror", (error) => errors.push(error.message));
    page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
    await page.goto(`http://drive.localhost:${node}/`);
    await signInLocally(page, user);
    return page;
  }

  const alice = await open("alice");
  // Large enough to travel in chunks, which needs the package's wasm core.
  await addPhoto(alice, "lake.jpg", 1, 1_500_000);
  await card(alice, "lake.jpg").click();
  await button(alice.getByRole("dialog"), "Share").click();
  await alice.getByLabel("Recipient").fill("bob@example.com");
  await button(alice, "Add").click();
  await button(alice, "Revoke").waitFor();
  await screenshot(alice, "deployed");

  const bob = await open("bob");
  // The site must serve the worker and the data files of PDF.js.
  await bob.setInputFiles("#pick", { name: "report.pdf", mimeType: "application/pdf", buffer: pdfOf({ pages: 1 }) });
  await openPdf(bob, "report.pdf");
  await button(bob, "Close").click();

  for (const name of ["Shared with me", "lake.jpg"]) await bob.getByRole("link", { name }).click();
  assert.equal(new URL(await loaded(bob.locator("img").last())).origin, stack.nodeUrl);
  await screenshot(bob, "deployed-shared");
  assert.deepEqual(errors, []);
});
