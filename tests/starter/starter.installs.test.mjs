// Creates the starter from the three tarballs, clones it, and develops in the clone. Needs the npm registry and git.

import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { PLATFORM_PACKAGES, platformPackage } from "../../client-wasm/server/src/binary.mjs";
import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { until } from "../harness/wait.mjs";
import { freeUrl, Project } from "../install/project.mjs";
import { packTarballs } from "./release.mjs";
import { addPhoto, collectProblems, deletePhoto, PHONE_PHOTO, untilThumbnail } from "./visitor.mjs";

test("a clone of a new app installs without the release's folder, and runs without an identity provider", async (t) => {
  const scope = Scope.of(t);
  const project = new Project();
  t.after(project.remove);
  const shell = (script) => project.run("bash", ["-euc", script]);
  packTarballs(scope, project.path("my packages"));
  await shell(`mkdir tools; cd tools; npm init --yes; npm install --offline "../my packages"/*.tgz
    npx --offline --no -- holdfast-server create ../my-app`);
  for (const folder of ["my packages", "tools"]) rmSync(project.path(folder), { recursive: true });

  await shell(`cd my-app; npm install --no-audit; echo production-key > admin.key
    git init; git add .; git -c user.name=Ann -c user.email=ann@example.com commit --message Start
    git clone . ../clone`);
  assert.doesNotMatch(await shell("git -C clone ls-files"), /admin\.key|node_modules/);
  rmSync(project.path("my-app"), { recursive: true });
  await shell("cd clone; npm ci --no-audit; npm run build; echo production-key > admin.key");
  const { packages } = JSON.parse(readFileSync(project.path("clone/package-lock.json"), "utf8"));
  for (const [path, { resolved }] of Object.entries(packages).filter(([path]) => /node_modules\/holdfast[\w-]*$/.test(path))) {
    assert.match(resolved, /^(file:)?vendor\//, `${path} comes from a registry`);
  }

  const { origin, hostname, port } = await freeUrl();
  const dev = project.start("npm", ["--prefix", "clone", "run", "dev", "--", "--host", hostname, "--port", port]);
  await dev.waitForUrl(origin);
  await t.test("users see only their own photos, live", () => usePhotos(scope, origin));

  await t.test("Vite serves no key", async () => {
    for (const file of ["admin.key", ".holdfast/secrets/admin.key", ".holdfast/secrets/secrets.toml"]) {
      const key = readFileSync(project.path(`clone/${file}`), "utf8").trim();
      assert(!(await (await fetch(`${origin}/${file}`)).text()).includes(key), file);
    }
  });

  await t.test("Ctrl-C ends the store and Vite", async () => {
    dev.signalGroup("SIGINT");
    await until("every process has closed its output", () => dev.hasEnded);
  });

  await t.test("a failure of Vite ends the store too", async () => {
    const failed = project.start("npm", ["--prefix", "clone", "run", "dev", "--", "--no-such-option"]);
    await until("every process has closed its output", () => failed.hasEnded);
    assert.equal(await failed.ended, 1);
    assert.match(failed.stderr, /Unknown option/);
  });

  await t.test("on a platform whose binary the app lacks, the printed command adds it", async () => {
    // Gives this platform the placeholder of another one, as if the app had been created there.
    const inClone = (script) => shell(`cd clone; ${script}`);
    const own = platformPackage();
    const other = PLATFORM_PACKAGES.find((name) => name !== own);
    await inClone(`cp -r vendor/placeholders/{${other},${own}}; sed -i s/${other}/${own}/ vendor/placeholders/${own}/package.json
      npm install --offline --save-optional ./vendor/placeholders/${own}`);
    const failed = project.start(project.path("clone/node_modules/.bin/holdfast"), ["--version"]);
    assert.equal(await failed.ended, 1);
    const [command] = failed.stderr.match(/npm install .*/);
    assert.match(await inClone(`${command} --offline; node_modules/.bin/holdfast --version`), / \d+\.\d+\.\d+/);
  });
});

async function usePhotos(scope, origin) {
  const context = await (await launchChromium(scope)).newContext();
  async function openAs(name) {
    const page = await context.newPage();
    await page.goto(origin);
    await page.getByRole("textbox").fill(name);
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByRole("heading", { name: "Photos" }).waitFor();
    return page;
  }
  const page = await openAs("alice");
  const problems = collectProblems(page);
  const secondTab = await openAs("alice");
  await addPhoto(page);
  await untilThumbnail(secondTab, PHONE_PHOTO.name);
  await (await openAs("bob")).getByText("No photos yet").waitFor();

  await page.locator("input[type=file]").setInputFiles({ name: "notes.txt", mimeType: "text/plain", buffer: Buffer.from("hi") });
  await page.getByText("Is it a picture?").waitFor();
  const hugePhoto = join(scope.folder, "huge.jpg");
  writeFileSync(hugePhoto, Buffer.alloc(51 << 20));
  await page.locator("input[type=file]").setInputFiles(hugePhoto);
  await page.getByText("larger than 50 MiB").waitFor();
  await deletePhoto(secondTab, PHONE_PHOTO.name);
  await page.getByText("No photos yet").waitFor();
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByRole("button", { name: "Sign in" }).waitFor();
  assert.deepEqual(problems, []);
}
