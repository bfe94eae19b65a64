// Runs the manual's single-node snippets, and checks its links and its coverage of --help. Needs curl, openssl and the built
// npm package. tests/install covers the installation commands.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { test } from "node:test";

import { binary } from "../harness/settings.mjs";
import { untilServing } from "../harness/wait.mjs";
import { anchors, ROOT, read, relativeLinks, snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";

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

test("the undo guide brings objects back", async (t) => {
  const { startNode, shell } = await openProject(t, binary);
  await startNode();
  const steps = (heading, ...languages) => snippets("docs/undo.md", heading, languages);
  const [[trash], [restore], [rewind]] = ["Undo a delete", "Restore an earlier version", "Put a prefix back as it was"].map((heading) => steps(heading, "sh"));
  assert.match(await shell(trash), /DELETED.*\n.* plans\/2027.txt\ndocs\/plans\/2027.txt\n$/);
  assert.match(await shell(`${restore}\nholdfast get docs/plans/2027.txt`), /first draft\n.*first draft\n$/s);
  assert.equal(await shell(rewind), "delete   docs/plans/2027.txt\n".repeat(2));
  const [rules, apply] = steps("Expiry", "toml", "sh");
  assert.match(await shell(`echo x | holdfast put docs/exports/a\ncat > draft.toml <<'END'\n${rules}\nEND\n${apply}`), /object +docs\/exports\/a /);
  assert.match(await shell(steps("Object Lock", "sh")[0]), /current, held, governance until/);
});

test("the MinIO guide starts a secured node with buckets, and imports a key", async (t) => {
  const { background, localize, shell } = await openProject(t, binary);
  const [[start], [keep]] = ["Start a node", "Keep your access keys"].map((heading) => snippets("docs/minio.md", heading, ["sh"]));
  const lines = start.trim().split("\n");
  await shell(`${lines.slice(0, -1).join("\n")}\nexport -p | grep MINIO_ > variables`);
  const node = background(`bash -c '. ./variables; exec ${lines.at(-1).replace("&", "")}'`);
  await untilServing(node, localize("http://127.0.0.1:7070/minio/health/ready"));
  const status = async (bucket) => (await fetch(localize(`http://127.0.0.1:7070/${bucket}/absent`))).status;
  assert.deepEqual([await status("media"), await status("uploads")], [404, 403]);
  assert.match(await shell(`. ./variables; SHOP_SECRET=kept-from-minio\n${keep}`), / shop .* shop-uploader/);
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

function resolves(page, link) {
  const [path, anchor] = link.split("#").map(decodeURIComponent);
  const target = path ? resolve(ROOT, dirname(page), path) : resolve(ROOT, page);
  return existsSync(target) && (!anchor || !target.endsWith(".md") || anchors(target).has(anchor));
}

function subcommands(path) {
  const names = run(binary, ...path, "--help").match(/^Commands:\n(?: .*\n)+/m)?.[0].match(/(?<=^ {2})[\w-]+/gm);
  return names?.filter((name) => name !== "help").flatMap((name) => subcommands([...path, name])) ?? [path.join(" ")];
}
