// Runs the React component of docs/uppy.md in Chromium, in strict mode.

import assert from "node:assert/strict";
import { test } from "node:test";

import { binary } from "../harness/settings.mjs";
import { snippets } from "./markdown.mjs";
import { openPage } from "./page.mjs";
import { openProject } from "./project.mjs";

const HTML = '<!doctype html><link rel="stylesheet" href="/style.css"><div id="app"></div><script type="module" src="/main.jsx"></script>';
const MAIN = `import { Store } from "holdfast";
  import { StrictMode } from "react";
  import { createRoot } from "react-dom/client";
  import { Uploader } from "./uploader.tsx";

  const store = new Store({ endpoints: "http://127.0.0.1:7070", bucket: "demo" });
  const root = createRoot(document.getElementById("app"));
  globalThis.show = (prefix) => root.render(<StrictMode>{prefix ? <Uploader store={store} prefix={prefix} /> : "Unmounted"}</StrictMode>);`;

test("the component uploads, starts anew for another prefix, and unmounts", async (t) => {
  const project = await openProject(t, binary);
  await project.startNode();
  const [, uploader] = snippets("docs/uppy.md", "In React", ["sh", "tsx"]);
  const page = await openPage(t, project, HTML, { "main.jsx": MAIN, "uploader.tsx": uploader });
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  for (const user of ["ann", "bob"]) {
    await page.evaluate((prefix) => show(prefix), `${user}/`);
    await page.getByText("Drop files here or").waitFor();
    await page.locator(".uppy-Dashboard-input").first().setInputFiles({ name: "name.txt", mimeType: "text/plain", buffer: Buffer.from(user) });
    await page.getByRole("button", { name: "Upload 1 file" }).click();
    await page.locator(".uppy-StatusBar.is-complete").waitFor();
    assert.equal(await project.shell(`holdfast get demo/${user}/name.txt`), user);
  }
  await page.evaluate(() => show());
  await page.getByText("Unmounted").waitFor();
  assert.deepEqual(errors, []);
});
