// Follows docs/production.md with the page's own commands, from the packages to an upload in Chromium and a restored server.
// Needs root, Debian, pebble, systemd's programs and the npm registry. `machine.mjs` has what stands in for the internet.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { read, snippets } from "../docs/markdown.mjs";
import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { until } from "../harness/wait.mjs";
import { registryPackages } from "./app.mjs";
import { addName, isolate, PROVIDER_ADDRESS, preparedFolder, runInside, startInternet, Terminal, writeStandIns } from "./machine.mjs";
import { packDeb, packTarballs, UNITS } from "./release.mjs";
import { addPhoto, collectProblems, deletePhoto, PHONE_PHOTO, signIn, untilThumbnail } from "./visitor.mjs";

const PAGE = "docs/production.md";
const APP_URL = "https://app.example.com/";
const NODE_LOG = "/run/units/holdfast.service.log";

const blocks = (heading, ...languages) => snippets(PAGE, heading, languages);

if (preparedFolder === undefined) process.exit(runInside(prepare()));
isolate();
process.on("exit", (code) => {
  if (code !== 0 && existsSync(NODE_LOG)) console.error(readFileSync(NODE_LOG, "utf8"));
});

test("one production server, as the page describes it", async (t) => {
  const scope = Scope.of(t);
  const { server, computer } = await openTerminals(scope);
  await setUpServer({ server, computer });
  await deployApp(computer);

  const page = await openBrowser(scope);
  const problems = collectProblems(page);
  await page.goto(APP_URL.replace("https:", "http:"));
  assert.equal(page.url(), APP_URL);
  await signIn(page, "ann");
  await addPhoto(page);

  const [check] = blocks("Check the backup", "sh");
  assert.match(await server.run(check), /Next elapse: .* 03:00:00/);
  await deletePhoto(page, PHONE_PHOTO.name);
  const [undelete] = blocks("Restore deleted files", "sh");
  await server.run(undelete.replaceAll("USER", "ann"));
  await untilThumbnail(page, PHONE_PHOTO.name);
  assert.deepEqual(problems, []);
  await page.goto("about:blank");

  await replaceServer({ server, computer });
  await page.goto(APP_URL);
  await untilThumbnail(page, PHONE_PHOTO.name);
  await server.run("holdfast get --recursive my-app/users/ann/ restored");
  const restored = (await server.run('find "$PWD/restored" -type f')).trim();
  assert.deepEqual(readFileSync(restored), PHONE_PHOTO.buffer);
  assert.match(await computer.run("npm run deploy"), /release 1 is live: \d+ files, 0 sent/);
});

/** Builds the packages, and fills an npm cache while there is a network. Returns their folder. */
function prepare() {
  const scope = new Scope();
  const packages = join(scope.folder, "computer/packages");
  packTarballs(scope, packages);
  packDeb(scope, packages);
  const specifiers = registryPackages().map(([name, version]) => `${name}@${version}`);
  const options = ["--no-audit", "--prefix", join(scope.folder, "warm"), "--cache", join(scope.folder, "npm-cache")];
  execFileSync("npm", ["install", ...options, ...specifiers], { stdio: "pipe" });
  writeFileSync(join(scope.folder, "computer/.npmrc"), `registry=${execFileSync("npm", ["config", "get", "registry"])}`);
  return scope.folder;
}

async function openTerminals(scope) {
  const roots = await startInternet(scope, { issuer: "https://login.example.com", appUrl: APP_URL });
  const serverHome = join(preparedFolder, "server");
  const PATH = `${writeStandIns(scope, { server: "root@store.example.com", serverHome })}:${process.env.PATH}`;
  const shared = { PATH, no_proxy: "*", SSL_CERT_FILE: roots };
  const npm = { npm_config_offline: "true", npm_config_cache: join(preparedFolder, "npm-cache"), NODE_EXTRA_CA_CERTS: roots };
  return {
    server: new Terminal(scope, { home: serverHome, variables: shared }),
    computer: new Terminal(scope, { home: join(preparedFolder, "computer"), variables: { ...shared, ...npm } }),
  };
}

/** Steps 1 to 4. */
async function setUpServer({ server, computer }) {
  assert.deepEqual(read(PAGE).match(/(?<=^## )\d+/gm), [..."12345678"]);
  blocks("1. Point two names at the server");
  for (const name of ["store.example.com", "app.example.com"]) addName(name, "127.0.0.1");

  const [copy, install] = blocks("2. Install the package", "sh", "sh");
  await computer.run(copy);
  // A machine with package lists may know newer versions of curl or ca-certificates, which it cannot fetch here.
  await server.run(`rm -rf /var/lib/apt/lists/*\n${install}`);
  assert.equal(await server.run(`systemd-analyze verify --man=no ${UNITS.join(" ")}`), "");

  await server.run(blocks("3. Start the node", "sh")[0]);
  const [schedule, saveSecrets] = blocks("4. Schedule the backup", "sh", "sh");
  await server.run(schedule);
  assert.equal(statSync("/etc/holdfast/backup.env").mode & 0o077, 0);
  await computer.run(saveSecrets);
}

/** Steps 5 to 8. The provider already has the client of step 5. */
async function deployApp(computer) {
  blocks("5. Register the app with your identity provider");
  await computer.run(blocks("6. Create the app", "sh")[0]);

  const [settings, copyKey] = blocks("7. Tell the app where it runs", "json", "sh");
  const file = join(computer.home, "my-app/deploy.json");
  const otherSettings = (json) => Object.entries(JSON.parse(json)).slice(4);
  assert.deepEqual(otherSettings(settings), otherSettings(readFileSync(file, "utf8")));
  writeFileSync(file, settings);
  await computer.run(copyKey);

  assert.match(await computer.run(blocks("8. Deploy", "sh")[0]), /The app is live at https:\/\/app\.example\.com\//);
}

/** Chromium has a trust store of its own. The deploy and the CLI have verified the certificates. */
async function openBrowser(scope) {
  const names = `MAP login.example.com [${PROVIDER_ADDRESS}], MAP *.example.com 127.0.0.1, MAP * ~NOTFOUND`;
  const browser = await launchChromium(scope, [`--host-resolver-rules=${names}`, "--ignore-certificate-errors"]);
  return browser.newPage();
}

/** Keeps only the saved secrets and a copy of the backup, and restores from them. */
async function replaceServer({ server, computer }) {
  await server.run(`cp -r /var/lib/holdfast-backup off-site
    systemctl stop holdfast
    apt purge -y holdfast
    test -e /var/lib/holdfast/secrets.toml -a -e /var/lib/holdfast-backup/holdfast-backup.json
    rm -r /var/lib/holdfast /var/lib/holdfast-backup /etc/holdfast
    unset HOLDFAST_ENDPOINT HOLDFAST_TOKEN_FILE`);

  await server.run(blocks("2. Install the package", "sh", "sh")[1]);
  await server.run(`cp -r "${computer.home}/holdfast-secrets" .; cp -r off-site /var/lib/holdfast-backup`);
  await server.run(blocks("Restore a lost server", "sh")[0]);
  await server.run(blocks("4. Schedule the backup", "sh", "sh")[0]);
  await server.run(blocks("Check the backup", "sh")[0]);

  const probe = `curl --silent --output /dev/null --write-out '%{http_code}' ${APP_URL} || true`;
  await until("the site has its new certificate", async () => (await server.run(probe)) === "200");
}
