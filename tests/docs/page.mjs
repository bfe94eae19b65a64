// Opens a guide's page, built from the files of a reader's project.

import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { basename, join } from "node:path";

import { serve } from "../browser/serve.mjs";
import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { ROOT } from "./markdown.mjs";

const PACKAGE = join(ROOT, "client-wasm/js");
const require = createRequire(join(PACKAGE, "package.json"));

/** Bundles `scripts`, of which the first is the entry, and opens the page in Chromium. Imported styles are at /style.css. */
export async function openPage(t, { folder, localize }, html, scripts) {
  for (const [name, code] of Object.entries(scripts)) writeFileSync(join(folder, name), localize(code));
  const [entry] = Object.keys(scripts);
  const { outputFiles } = await require("esbuild").build({
    entryPoints: [join(folder, entry)],
    nodePaths: [join(PACKAGE, "node_modules"), join(ROOT, "tests/docs/node_modules")],
    bundle: true,
    format: "esm",
    jsx: "automatic",
    outdir: folder,
    write: false,
  });
  const site = await serve(async (path, _request, response) => {
    if (path === "/index.html") response.setHeader("content-type", "text/html").end(html);
    else if (path === `/${entry}`) response.setHeader("content-type", "text/javascript").end(outputFiles[0].text);
    else if (path === "/style.css") response.setHeader("content-type", "text/css").end(outputFiles[1].text);
    // The package's wasm core and worker, which it looks for beside the bundle.
    else response.writeHead(302, { location: `/dist/${basename(path)}` }).end();
    return true;
  });
  t.after(() => site.close());
  const browser = await launchChromium(Scope.of(t));
  const page = await browser.newPage();
  page.on("pageerror", (error) => t.diagnostic(error.message));
  await page.goto(new URL("/index.html", site.url).href);
  return page;
}
