// `holdfast create`: writes the starter app into a new folder. It runs no program and uses no network.

import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { parseCommand, UsageError } from "../options.mjs";
import { findTarballs, vendorTarballs } from "./vendor.mjs";

const TEMPLATE = fileURLToPath(new URL("../../template", import.meta.url));
const FILES_WITH_NAME = ["README.md", "deploy.json", "index.html"];
/** Valid for a package and, also with "-site" appended, for a bucket of at most 63 characters. */
const NAME = /^[a-z\d][a-z\d-]{1,56}[a-z\d]$/;
/** The app depends on packages of these names. */
const TAKEN_NAME = /^holdfast(-server.*)?$/;

/** @param {string[]} args */
export function create(args) {
  const { values, positionals } = parseCommand({ args, options: { packages: { type: "string" } }, allowPositionals: true });
  const [path] = positionals;
  if (!path || positionals.length > 1) throw new UsageError("create takes one directory, such as my-app");
  const folder = resolve(path);
  const name = basename(folder);
  checkName(name);
  checkIsEmpty(folder);
  const tarballs = findTarballs(values.packages);

  const firstNewFolder = mkdirSync(folder, { recursive: true });
  try {
    writeApp({ folder, name, tarballs });
  } catch (error) {
    const written = firstNewFolder ? [firstNewFolder] : readdirSync(folder).map((entry) => join(folder, entry));
    for (const entry of written) rmSync(entry, { recursive: true, force: true });
    throw error;
  }
  const quoted = /^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
  console.log(`Created ${folder}. Start it with:\n\n  cd ${quoted}\n  npm install\n  npm run dev\n\nIts README.md says how to deploy it.`);
}

/** @param {string} name */
function checkName(name) {
  if (!NAME.test(name)) {
    throw new UsageError(
      `${JSON.stringify(name)} cannot name the app and its buckets: ` +
        "use 3 to 58 lower-case letters, digits and hyphens, with no hyphen at either end",
    );
  }
  if (TAKEN_NAME.test(name)) throw new UsageError(`"${name}" is the name of one of Holdfast's packages; choose another`);
}

/** @param {string} folder */
function checkIsEmpty(folder) {
  if (!existsSync(folder)) return;
  if (!statSync(folder).isDirectory()) throw new Error(`${folder} exists, and is not a directory`);
  if (readdirSync(folder).length > 0) throw new Error(`${folder} is not empty; choose a new directory`);
}

/** @param {{ folder: string, name: string, tarballs: Map<string, string> }} app */
function writeApp({ folder, name, tarballs }) {
  cpSync(TEMPLATE, folder, { recursive: true });
  // npm leaves a file named .gitignore out of a package.
  renameSync(join(folder, "gitignore"), join(folder, ".gitignore"));
  for (const file of FILES_WITH_NAME.map((entry) => join(folder, entry))) {
    writeFileSync(file, readFileSync(file, "utf8").replaceAll("{{name}}", name));
  }

  const vendored = vendorTarballs(tarballs, folder);
  const manifestFile = join(folder, "package.json");
  const template = JSON.parse(readFileSync(manifestFile, "utf8"));
  const manifest = {
    ...template,
    ...vendored,
    name,
    dependencies: { ...vendored.dependencies, ...template.dependencies },
    devDependencies: { ...vendored.devDependencies, ...template.devDependencies },
  };
  writeFileSync(manifestFile, `${JSON.stringify(manifest, null, 2)}\n`);
}
