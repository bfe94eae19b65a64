// Runs the manual's snippets against real nodes, and checks its links and its coverage of --help. Needs curl, openssl, rclone,
// Chromium and the built npm package. tests/install covers the installation commands.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { test } from "node:test";
import { parseArgs } from "node:util";

import { until, untilServing } from "../browser/harness/wait.mjs";
import { testBrowserGuide } from "./browser-app.mjs";
import { anchors, ROOT, read, relativeLinks, snippets } from "./markdown.mjs";
import { openProject } from "./project.mjs";

const { values } = parseArgs({ options: { binary: { type: "string" } } });
assert(values.binary, "usage: node tests/docs/run.mjs --binary FILE");
const binary = resolve(values.binary);
/** The admin key of `holdfast init`, and an rclone remote `offsite` that is a local folder. */
const AS_OPERATOR = `export HOLDFAST_TOKEN_FILE=holdfast/admin.key RCLONE_CONFIG="$PWD/rclone.conf"
  export RCLONE_CONFIG_OFFSITE_TYPE=alias RCLONE_CONFIG_OFFSITE_REMOTE="$PWD/offsite"`;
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

testBrowserGuide(binary);

test("the deployment guide's local cluster becomes healthy", async (t) => {
  const { background, shell } = await openProject(t, binary);
  const [nodes, wait] = snippets("docs/deployment.md", "A cluster on one machine", ["sh", "sh"]);
  for (const command of nodes.trim().split("\n")) background(command);
  await shell(wait);
  assert.equal(JSON.parse(await shell("holdfast cluster status --json")).nodes.length, 3);
});

test("one node grows into three, and is then dispensable", async (t) => {
  const { background, shell } = await openProject(t, binary);
  const steps = snippets("docs/deployment.md", "Grow one node into three", ["sh", "sh", "sh", "sh", "sh"]);
  const [restart, wait, others, status, replicate] = steps;
  const standalone = background("holdfast serve");
  await shell("holdfast cluster wait; echo meow | holdfast put demo/cat.txt");
  await stop(standalone);

  const first = background(restart);
  await shell(wait);
  for (const command of others.trim().split("\n")) background(command);
  // Nodes learn of a registration one after another, and a script is quicker than a reader.
  const onFirst = (script) => shell(`export HOLDFAST_ENDPOINTS_ONLY=true\n${script}`);
  await until("the status lists three nodes", async () => (await onFirst(status)).match(/http:/g).length === 3);
  await onFirst(replicate);
  await stop(first);
  assert.equal(await shell("holdfast get demo/cat.txt --endpoint 127.0.0.1:7170"), "meow\n");
});

test("the backup guide restores a prefix, and a cluster from its off-site copy", async (t) => {
  const project = await openProject(t, binary);
  const shell = (script) => project.shell(`${AS_OPERATOR}\n${script}`);
  const steps = (heading, ...languages) => snippets("docs/backup.md", heading, languages);
  await shell("holdfast init holdfast --no-tls");
  const old = project.background("holdfast serve --config holdfast/node.toml");
  await shell(`holdfast cluster wait
    holdfast key create app --bucket photos > app.key
    for user in ann bob; do echo $user | holdfast put photos/users/$user/name; done`);

  const [backup, printed, verify] = steps("Back up a cluster", "sh", "text", "sh");
  const withoutNumbers = (text) => text.replace(/[\d.]+( (Mi)?B)?/g, "N").replace(/^ +/gm, "");
  assert.equal(withoutNumbers(await shell(backup)), withoutNumbers(printed));
  assert.match(await shell(verify), /: intact\n$/);

  await shell("holdfast rm -r photos/users/");
  const [list, preview, restorePrefix] = steps("Restore deleted objects", "sh", "sh", "sh");
  assert.match(await shell(list), /GENERATION.*\n \d{4}-/);
  assert.match(await shell(preview), /^photos\/users\/ann\/name\n.*would restore 1 /);
  await shell(restorePrefix);
  assert.match(await shell("holdfast ls -r photos/"), /^.*users\/ann\/name\n$/);

  const [upload, download] = steps("Copy the backup off site", "sh", "sh");
  await shell(`${upload}\nrm -r nightly\n${download}\nmv recovered nightly`);
  await stop(old);
  const [start, restore, review] = steps("Restore into a new cluster", "sh", "sh", "sh");
  project.background(start);
  await shell(restore);
  assert.match(await shell(review), / app /);
  assert.equal(await shell("holdfast get photos/users/bob/name --token-file app.key"), "bob\n");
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
  await shell(`${lines.slice(0, -1).join("\n")}\nexport -p | grep HOLDFAST_ > variables`);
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

async function stop(node) {
  node.kill("SIGTERM");
  assert.equal(await node.exited, 0, node.stderr);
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
