// Builds and runs the route of docs/webhooks.md in Next.js. The build also type-checks and renders the component of docs/uppy.md.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";

import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { ROOT, snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";
import { startReceiver } from "./receiver.mjs";

const [route, register] = snippets("docs/webhooks.md", "A Next.js route", ["ts", "sh"]);
const [installUppy, uploader] = snippets("docs/uppy.md", "In React", ["sh", "tsx"]);
const TOOLS = "standardwebhooks next@16 react@19 react-dom@19 typescript@7 @types/react@19 @types/node@26";
const NEXT = "NEXT_TELEMETRY_DISABLED=1 node_modules/.bin/next";
const STORE = 'import { Store } from "holdfast"; const store = new Store({ endpoints: "http://127.0.0.1:7070", bucket: "demo" });';
const FILES = {
  "package.json": "{}",
  "tsconfig.json": '{ "compilerOptions": { "strict": true, "moduleResolution": "bundler" } }',
  "app/api/holdfast/route.ts": route,
  "app/uploader.tsx": uploader,
  "app/layout.jsx": "export default ({ children }) => <html><body>{children}</body></html>;",
  "app/page.jsx": `"use client"; import { Uploader } from "./uploader"; ${STORE} export default () => <Uploader store={store} prefix="" />;`,
  "app/files/page.jsx": `${STORE} export const dynamic = "force-static";
    export default async () => (await store.listPage()).objects.map(({ key }) => key).join();`,
};

test("a write refreshes a cached page, and an unsigned request does not", async (t) => {
  const project = await openProject(t, binary);
  const { folder, localize, background, shell } = project;
  for (const [name, code] of Object.entries(FILES)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), localize(code));
  }
  // Turbopack follows no link out of the project.
  rmSync(join(folder, "node_modules/holdfast"));
  await shell(`${installUppy.trim()} --no-audit ${TOOLS}`);
  for (const name of ["package.json", "dist"]) cpSync(join(ROOT, "client-wasm/js", name), join(folder, "node_modules/holdfast", name), { recursive: true });
  background("holdfast serve --hook-hosts 127.0.0.1");
  await shell("holdfast cluster wait; echo 1 | holdfast put demo/built.txt");
  const build = background(`env ${NEXT} build`);
  assert.equal(await build.exited, 0, build.stdout + build.stderr);
  await shell(`echo 2 | holdfast put demo/unannounced.txt\n${register}`);

  const { origin, port } = new URL(localize("http://127.0.0.1:3000"));
  const page = async () => (await fetch(`${origin}/files`)).text();
  await startReceiver(project, `${NEXT} start --hostname 127.0.0.1 --port ${port}`);
  await shell("holdfast hook test site");
  assert.equal((await fetch(`${origin}/api/holdfast`, { method: "POST", body: '{"type":"object.created"}' })).status, 401);
  assert.match(await page(), /built\.txt(?!,)/);
  await shell("echo meow | holdfast put demo/cat.txt");
  await until("the page lists the file", async () => (await page()).includes("built.txt,cat.txt"));
});
