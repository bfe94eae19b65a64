// Finds the binary in the optional dependency for this platform.

import { createRequire } from "node:module";
import { dirname, join } from "node:path";

const require = createRequire(import.meta.url);

/** @type {{ version: string, optionalDependencies: Record<string, string> }} */
const { version, optionalDependencies } = require("../package.json");

export const VERSION = version;
/** The names of the packages that hold a binary. */
export const PLATFORM_PACKAGES = Object.keys(optionalDependencies);

/** The name of the package with this platform's binary. Throws if the platform is unsupported. */
export function platformPackage() {
  const platform = `${process.platform}-${process.arch}`;
  const name = `holdfast-server-${platform}`;
  if (name in optionalDependencies) return name;
  const advice = process.platform === "win32" ? "Run it in WSL." : "Build it from source with `cargo install`.";
  throw new Error(`there is no Holdfast binary for ${platform}, only for Linux and macOS on x64 and arm64. ${advice}`);
}

/** The binary's path. Throws if its package is missing or has another version. */
export function findBinary() {
  const name = platformPackage();
  const advice = `Install ${name}-${version}.tgz from the release`;
  let manifest;
  try {
    manifest = require.resolve(`${name}/package.json`);
  } catch (cause) {
    const libc = process.platform === "linux" ? " The binary needs glibc; Alpine is not supported." : "";
    throw new Error(`the package ${name} is not installed. ${advice}, without --omit=optional.${libc}`, { cause });
  }
  const { version: installed, isPlaceholder } = require(manifest);
  if (isPlaceholder) {
    const tarball = `./vendor/${name}-${version}.tgz`;
    throw new Error(
      `this app was created on another platform. Copy ${tarball} from the release, and run: npm install --save-optional ${tarball}`,
    );
  }
  if (installed !== version) throw new Error(`${name} has version ${installed}, not ${version}. ${advice}.`);
  return join(dirname(manifest), "bin", "holdfast");
}
