// Runs the manual's snippets against real nodes, and checks its links and its coverage of --help. Needs curl, Chromium
// and the built npm package. tests/install covers the installation commands.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { test } from "node:test";
import { parseArgs } from "node:util";

import { playwright, serve } from "../browser/serve.mjs";
import { anchors, ROOT, read, relativeLinks, snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";

const { values } = parseArgs({ options: { binary: { type: "string" } } });
assert(values.binary, "usage: node tests/docs/run.mjs --binary FILE");
const binary = resolve(values.binary);
const run = (command, ...args) => execFileSync(command, args, { cwd: ROOT, encoding: "utf8" }).trim();

test("the quick starts store and read objects", async (t) => {
  const { startNode, shell, javascript } = await openProject(t, binary);
  await startNode();
  const [script, curl, cli] = snippets("README.md", "Quick start", ["js", "sh", "sh"]);
  assert.equal(await javascript(script), "Hello, world\n");
  assert.equal(await shell(curl), "meow\n");
  assert.match(await shell(cli), /hello\.txt.*pets\//s);
  assert.equal(await shell("cat copy.txt"), "meow\n");

  const [packageScript] = snippets("client-wasm/js/README.md", "Quick start", ["js"]);
  assert.equal(await javascript(packageScript), "meow\ncats/tom.txt 4\n");
  const [counter] = snippets("docs/browser-app.md", "Avoid lost updates", ["js"]);
  assert.equal(await javascript(counter), "2\n");
});

test("the guide's page uploads a file and links to it", async (t) => {
  const { startNode, localize } = await openProject(t, binary);
  await startNode();
  const [html, script] = snippets("docs/browser-app.md", "Write the page", ["html", "js"]);
  const page = await openPage(t, html, localize(script));
  const buffer = randomBytes(1_500_000);
  await page.setInputFiles("input", { name: "my cat.png", mimeType: "image/png", buffer });
  const response = await fetch(await page.getByRole("link", { name: "my cat.png" }).getAttribute("href"));
  assert(buffer.equals(Buffer.from(await response.arrayBuffer())));
  assert.equal(await page.getAttribute("progress", "value"), "1");
});

test("the deployment guide's local cluster becomes healthy", async (t) => {
  const { background, shell } = await openProject(t, binary);
  const [nodes, wait] = snippets("docs/deployment.md", "A cluster on one machine", ["sh", "sh"]);
  for (const command of nodes.trim().split("\n")) background(command);
  await shell(wait);
  assert.equal(JSON.parse(await shell("holdfast cluster status --json")).nodes.length, 3);
});

test("relative links and anchors resolve", () => {
  const pages = run("git", "ls-files", "*.md").split("\n").filter((page) => existsSync(resolve(ROOT, page)));
  assert(pages.includes("README.md"));
  const broken = (page) => relativeLinks(page).filter((link) => !resolves(page, link));
  assert.deepEqual(pages.flatMap((page) => broken(page).map((link) => `${page}: ${link}`)), []);
});

test("cli.md names every subcommand", () => {
  const commands = subcommands([]);
  assert(commands.includes("cluster status"));
  const text = read("docs/cli.md");
  assert.deepEqual(commands.filter((command) => !new RegExp(`\`${command}[ \`]`).test(text)), []);
});

test("settings.md lists exactly the options of serve", () => {
  const options = run(binary, "serve", "--help").match(/(?<=^ {2}(?:-\w,| {3}) --)[\w-]+/gm);
  const documented = read("docs/settings.md").match(/^\| `[^|]+/gm).flatMap((cell) => cell.match(/[\w-]+/g));
  assert.deepEqual([...documented, "help"].sort(), options.sort());
});

/** Serves the guide's two files, resolving the package's name as a bundler would, and opens them in Chromium. */
async function openPage(t, html, script) {
  const files = new Map([
    ["/index.html", ["text/html", html]],
    ["/main.js", ["text/javascript", script.replace('from "holdfast"', 'from "/dist/index.js"')]],
  ]);
  const site = await serve(async (path, _request, response) => {
    if (!files.has(path)) return false;
    const [type, body] = files.get(path);
    response.setHeader("content-type", type).end(body);
    return true;
  });
  t.after(() => site.close());
  const executablePath = process.env.CHROMIUM ?? run("sh", "-c", "command -v chromium");
  const browser = await playwright.chromium.launch({ executablePath, args: ["--no-proxy-server"] });
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.on("pageerror", (error) => t.diagnostic(error.message));
  await page.goto(new URL("/index.html", site.url).href);
  return page;
}

function resolves(page, link) {
  const [path, anchor] = link.split("#").map(decodeURIComponent);
  const target = path ? resolve(ROOT, dirname(page), path) : resolve(ROOT, page);
  return existsSync(target) && (!anchor || !target.endsWith(".md") || anchors(target).has(anchor));
}

function subcommands(path) {
  const names = run(binary, ...path, "--help").match(/^Commands:\n(?: .*\n)+/m)?.[0].match(/(?<=^ {2})[\w-]+/gm);
  return names?.filter((name) => name !== "help").flatMap((name) => subcommands([...path, name])) ?? [path.join(" ")];
}
