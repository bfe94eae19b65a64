// A starter app on this checkout's packages, with a secured node and an identity provider to deploy it to.
// Links take the place of `npm install`, which starter.installs.test.mjs covers.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { platformPackage, VERSION } from "../../client-wasm/server/src/binary.mjs";
import { installLauncher } from "../../client-wasm/server/stage.mjs";
import { ROOT } from "../docs/markdown.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { within } from "../harness/wait.mjs";
import { CLIENT_ID, startProvider } from "./provider.mjs";

const TEMPLATE = join(ROOT, "client-wasm/server/template");
const COMMAND_TIMEOUT_MS = 300_000;

const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));

/** The template's packages from the registry, as pairs of name and version. */
export function registryPackages() {
  const { dependencies, devDependencies } = manifestOf(TEMPLATE);
  return Object.entries({ ...dependencies, ...devDependencies });
}

/** Runs a program in `folder`, and resolves to its `status`, `stdout` and `stderr`. */
export async function attempt(scope, { folder, command, variables }) {
  const program = scope.spawn(command.join(" "), "env", ["--chdir", folder, ...command], variables);
  await within(COMMAND_TIMEOUT_MS, program.name, program.exited);
  return program;
}

/** Returns the standard output of a program that must have succeeded. */
export function outputOf({ name, status, stdout, stderr }) {
  assert.equal(status, 0, `${name}:\n${stdout}${stderr}`);
  return stdout;
}

/** Returns a function that runs `create`. That only copies the tarballs, so each of these holds just its name. */
export function creator(scope) {
  const launcher = installLauncher(join(scope.folder, "tools"), binary);
  mkdirSync(join(scope.folder, "packages"));
  for (const name of ["holdfast", "holdfast-server", platformPackage()]) {
    writeFileSync(join(scope.folder, `packages/${name}-${VERSION}.tgz`), name);
  }
  return (...args) => attempt(scope, { folder: scope.folder, command: [process.execPath, launcher, "create", ...args] });
}

export class App {
  /** Creates the app, starts its node and provider, and fills in deploy.json. */
  static async prepare(scope) {
    outputOf(await creator(scope)("my-app", "--packages=packages"));
    const app = new App(scope);
    app.node = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    app.url = `http://app.localhost:${app.node.port}/`;
    app.issuer = await startProvider(scope, { appUrl: app.url });
    app.configure({ endpoint: app.node.url, domain: "app.localhost", issuer: app.issuer, clientId: CLIENT_ID });
    app.write("admin.key", app.node.secrets.adminKey);
    return app;
  }

  constructor(scope) {
    this.scope = scope;
    this.folder = join(scope.folder, "my-app");
    this.launcher = installLauncher(this.folder, binary);
    for (const name of ["package.json", "dist"]) {
      cpSync(join(ROOT, "client-wasm/js", name), this.path(`node_modules/holdfast/${name}`), { recursive: true });
    }
    const installed = join(ROOT, "client-wasm/gallery/node_modules");
    for (const [name, version] of registryPackages()) {
      assert.equal(manifestOf(join(installed, name)).version, version, `the gallery and the template must have one version of ${name}`);
      mkdirSync(dirname(this.path(`node_modules/${name}`)), { recursive: true });
      symlinkSync(join(installed, name), this.path(`node_modules/${name}`));
    }
    mkdirSync(this.path("node_modules/.bin"));
    for (const name of ["tsc", "vite"]) symlinkSync(join(installed, ".bin", name), this.path(`node_modules/.bin/${name}`));
    writeFileSync(this.path("node_modules/.bin/holdfast"), `#!/bin/sh\nexec node "${this.launcher}" "$@"\n`, { mode: 0o755 });
  }

  path(name) {
    return join(this.folder, name);
  }

  read(name) {
    return readFileSync(this.path(name), "utf8");
  }

  write(name, content) {
    writeFileSync(this.path(name), content);
  }

  configure(settings) {
    this.write("deploy.json", JSON.stringify({ ...JSON.parse(this.read("deploy.json")), ...settings }));
  }

  run(...command) {
    // A developer's NODE_ENV must not reach a production build.
    return attempt(this.scope, { folder: this.folder, command, variables: { NODE_ENV: "development" } });
  }

  deploy(...options) {
    return this.run("npm", "run", "deploy", "--", ...options);
  }
}
