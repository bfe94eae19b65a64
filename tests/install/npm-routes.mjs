// The routes that install the JavaScript client. They run the application in app/, with no bundler settings.

import assert from "node:assert/strict";
import { cpSync, existsSync, readFileSync } from "node:fs";

import { checkApp, serveFolder, withPage } from "./browser.mjs";
import { buildOptions, GIT_URL } from "./git-source.mjs";
import { addImageExamples, checkImages } from "./next-images.mjs";
import { installLocalStore, tarball } from "./npm-packages.mjs";
import { freeUrl, Project } from "./project.mjs";

/** @import { Route } from "./run.mjs" */

const IMPORT_MAP = '<script type="importmap">{ "imports": { "holdfast": "/node_modules/holdfast/dist/browser.js" } }</script>';

/** @type {Route} */
export const npm = async (project, { packages }) => {
  const started = performance.now();
  const { snippet } = await installLocalStore(project, packages);
  project.write("index.html", `<!doctype html>${IMPORT_MAP}<script type="module">${snippet}</script>`);
  const url = await serveFolder(project.folder);
  await withPage(async (page) => {
    await Promise.all([page.waitForEvent("console", (line) => line.text() === "Hello, Holdfast!"), page.goto(url)]);
    console.log(`  ${((performance.now() - started) / 1000).toFixed(1)} s from tarballs to a put and a get in a page`);
  });
};

export const node = appRoute([], checkInNode);

/** @type {Route} */
export const npmGit = (project, { packages }) =>
  withStore(packages, async (endpoint) => {
    // Cargo takes npm's clone and the checkout for one workspace. In a shared target folder, the checkout would be
    // left with an xtask that has the deleted clone's path compiled in.
    const options = buildOptions("npm-git");
    await project.npmInstall(["--foreground-scripts", `git+${GIT_URL}`], options);
    for (const file of ["LICENSE", "client-wasm/js/dist/index.d.ts", "client-wasm/js/dist/core_bg.wasm"]) {
      assert(existsSync(project.path(`node_modules/holdfast/${file}`)), `the package lacks ${file}`);
    }
    copyApp(project);
    await checkInNode(project, endpoint);
  });

export const vite = appRoute(["vite@8"], async (project, endpoint) => {
  const program = project.path("node_modules/.bin/vite");
  const { hostname, port, origin } = await freeUrl();
  await project.start(program, ["--host", hostname, "--port", port, "--strictPort"]).waitForUrl(origin);
  await checkApp("vite dev", origin, endpoint);
  await project.run(program, ["build"]);
  await checkApp("vite build", await serveFolder(project.path("dist")), endpoint);
});

export const webpack = appRoute(["webpack@5", "webpack-cli@8"], async (project, endpoint) => {
  await project.run(project.path("node_modules/.bin/webpack"), ["--mode", "production", "./main.js"]);
  cpSync(project.path("index.html"), project.path("dist/index.html"));
  await checkApp("webpack", await serveFolder(project.path("dist")), endpoint);
});

// `next build` also type-checks the application against the package's declarations.
const NEXT_TOOLS = ["next@16", "react@19", "react-dom@19", "typescript@7", "@types/react@19", "@types/node@26"];

export const next = appRoute(NEXT_TOOLS, async (project, endpoint) => {
  const program = project.path("node_modules/.bin/next");
  const env = { NEXT_TELEMETRY_DISABLED: "1", STORE_ENDPOINT: endpoint, NEXT_PUBLIC_ENDPOINT: endpoint };
  addImageExamples(project, endpoint);
  await project.run(program, ["build"], { env });
  const { hostname, port, origin } = await freeUrl();
  const server = project.start(program, ["start", "--hostname", hostname, "--port", port], { env });
  await server.waitForUrl(origin);
  const html = await (await fetch(`${origin}/server`)).text();
  assert(html.includes("<output>ok</output>"), server.stderr);
  console.log("  server component: put and get");
  await checkApp("client component", origin, endpoint);
  await checkImages(origin, endpoint);
});

/**
 * A route that installs the client's tarball beside `tools`.
 * @param {string[]} tools
 * @param {(project: Project, endpoint: string) => Promise<void>} check
 * @returns {Route}
 */
function appRoute(tools, check) {
  return async (project, { packages }) => {
    await project.npmInstall([tarball(packages, "holdfast"), ...tools]);
    for (const name of tools.map((tool) => tool.replace(/@\d+$/, ""))) {
      const { version } = JSON.parse(readFileSync(project.path(`node_modules/${name}/package.json`), "utf8"));
      console.log(`  ${name} ${version}`);
    }
    copyApp(project);
    await withStore(packages, (endpoint) => check(project, endpoint));
  };
}

/** @param {string} packages @param {(endpoint: string) => Promise<void>} use */
async function withStore(packages, use) {
  const project = new Project();
  try {
    await use((await installLocalStore(project, packages)).endpoint);
  } finally {
    project.remove();
  }
}

/** @param {Project} project */
function copyApp(project) {
  cpSync(new URL("app", import.meta.url), project.folder, { recursive: true });
}

/** @param {Project} project @param {string} endpoint */
async function checkInNode(project, endpoint) {
  project.write("node.js", `import { roundTrip } from "./round-trip.js"; console.log(await roundTrip("${endpoint}"));`);
  assert.equal(await project.run("node", ["node.js"]), "ok\n");
}
