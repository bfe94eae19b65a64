// Copies a release's tarballs into a new app. No registry has them, so the app carries them wherever it is moved or cloned.

import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { PLATFORM_PACKAGES, platformPackage, VERSION } from "../binary.mjs";

const CLIENT = "holdfast";
const LAUNCHER = "holdfast-server";
const PLACEHOLDER = {
  version: VERSION,
  description: "Takes the place of another platform's Holdfast binary, so that npm asks no registry for it",
  private: true,
  isPlaceholder: true,
};

/** @param {string} name */
const tarballName = (name) => `${name}-${VERSION}.tgz`;

/**
 * Finds the client, the launcher, this platform's binary and any other platforms' binaries beside them.
 * @param {string | undefined} packages The folder with the tarballs. Default: the one that npm installed this package from.
 * @returns {Map<string, string>} The tarballs' paths by package name.
 */
export function findTarballs(packages) {
  const folder = packages === undefined ? installSource() : resolve(packages);
  const advice = "Name the directory with the release's tarballs in --packages";
  if (folder === undefined) throw new Error(`cannot tell where ${LAUNCHER} was installed from. ${advice}.`);

  const required = [CLIENT, LAUNCHER, platformPackage()];
  const missing = required.map(tarballName).filter((file) => !existsSync(join(folder, file)));
  if (missing.length > 0) throw new Error(`${folder} lacks ${missing.join(" and ")}. ${advice}.`);

  const paths = new Map([CLIENT, LAUNCHER, ...PLATFORM_PACKAGES].map((name) => [name, join(folder, tarballName(name))]));
  return new Map([...paths].filter(([, path]) => existsSync(path)));
}

/**
 * Fills the app's `vendor` folder, and returns the fields of package.json that install from it.
 * @param {Map<string, string>} tarballs
 * @param {string} app
 */
export function vendorTarballs(tarballs, app) {
  mkdirSync(join(app, "vendor"));
  /** Returns the dependency's specifier. @param {string} name */
  function vendor(name) {
    const tarball = tarballs.get(name);
    if (tarball) {
      copyFileSync(tarball, join(app, "vendor", tarballName(name)));
      return `file:vendor/${tarballName(name)}`;
    }
    // npm cannot replace one of several links to the same folder, so each placeholder has its own.
    const folder = `vendor/placeholders/${name}`;
    mkdirSync(join(app, folder), { recursive: true });
    writeFileSync(join(app, folder, "package.json"), `${JSON.stringify({ name, ...PLACEHOLDER }, null, 2)}\n`);
    return `file:${folder}`;
  }
  return {
    dependencies: { [CLIENT]: vendor(CLIENT) },
    devDependencies: { [LAUNCHER]: vendor(LAUNCHER) },
    optionalDependencies: Object.fromEntries(PLATFORM_PACKAGES.map((name) => [name, vendor(name)])),
    // Without these, npm looks the launcher's dependencies up in the registry, where anybody could publish those names.
    overrides: Object.fromEntries(PLATFORM_PACKAGES.map((name) => [name, `$${name}`])),
  };
}

/** The folder of the tarball that this package came from, as npm records it beside the installed packages. */
function installSource() {
  const modules = fileURLToPath(new URL("../../..", import.meta.url));
  const record = join(modules, ".package-lock.json");
  if (!existsSync(record)) return undefined;
  /** @type {{ packages?: Record<string, { resolved?: string }> }} */
  const { packages = {} } = JSON.parse(readFileSync(record, "utf8"));
  const resolved = packages[`node_modules/${LAUNCHER}`]?.resolved;
  if (!resolved?.startsWith("file:")) return undefined;
  return dirname(resolve(modules, "..", resolved.slice("file:".length)));
}
