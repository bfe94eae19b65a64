// Writes the licences and notices of the third-party software in this platform's server binary and its console.
//
// usage: node client-wasm/server/notices.mjs FILE

import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * A package in `cargo metadata`. Workspace members have no `source`.
 * @typedef {Record<"name" | "version" | "manifest_path", string>
 *   & Record<"source" | "license" | "repository", string | null> & { authors: string[] }} Crate
 */

const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));
const CONSOLE_LICENSES = join(REPOSITORY, "client-wasm/page/dist/_console/licenses.txt");
const NOTICE_NAME = /^((un)?licen[cs]e|copying|copyright|notice)(?!.*\.(rs|c|h)$)/i;
const RULE = "=".repeat(80);
const INTRODUCTION = `The holdfast binary includes the Rust standard library (MIT OR Apache-2.0) and
the third-party software below. Each text follows the components that it covers.
`;

try {
  const [file, ...others] = process.argv.slice(2);
  if (!file || file.startsWith("-") || others.length > 0)
    throw new Error("usage: node client-wasm/server/notices.mjs FILE");
  if (!existsSync(CONSOLE_LICENSES)) throw new Error("the console is not built; run `cargo xtask page`");
  const sections = [...crateSections(), { titles: ["The web console"], text: readText(CONSOLE_LICENSES) }];
  const texts = sections.map(({ titles, text }) => [RULE, ...titles, RULE, "", text, ""].join("\n"));
  writeFileSync(file, [INTRODUCTION, ...texts].join("\n"));
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : error}`);
  process.exitCode = 1;
}

/** Texts that differ only in white space share a section. */
function crateSections() {
  /** @type {Map<string, { titles: string[], text: string }>} */
  const sections = new Map();
  for (const crate of linkedCrates()) {
    for (const { origin, text } of noticesOf(crate)) {
      const key = text.replace(/\s+/g, "");
      const section = sections.get(key) ?? { titles: [], text };
      section.titles.push(`${crate.name} ${crate.version}: ${origin}`);
      sections.set(key, section);
    }
  }
  return sections.values();
}

/** `cargo tree` selects them, because `cargo metadata` unifies features across the workspace and its tests. */
function linkedCrates() {
  const tree = cargo(["tree", "--package=holdfast-server", "--edges=normal,no-proc-macro", "--prefix=none"]);
  const linked = new Set(tree.match(/^\S+ v\S+/gm));
  /** @type {Crate[]} */
  const crates = JSON.parse(cargo(["metadata", "--format-version=1", "--filter-platform=host-tuple"])).packages;
  return crates.filter(({ name, version, source }) => source !== null && linked.has(`${name} v${version}`));
}

/** Subfolders hold the licences of vendored code, such as jemalloc's. @param {Crate} crate */
function noticesOf(crate) {
  const folder = dirname(crate.manifest_path);
  const notices = readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => NOTICE_NAME.test(basename(path)) && statSync(join(folder, path)).isFile())
    .sort()
    .map((path) => ({ origin: path, text: readText(join(folder, path)) }));
  return notices.length > 0 ? notices : [standardNotice(crate)];
}

/** For a crate that declares a licence but is published without its text. @param {Crate} crate */
function standardNotice({ name, license, authors, repository }) {
  if (license === "Apache-2.0") {
    const [terms] = readText(join(REPOSITORY, "LICENSE")).split(/(?<=END OF TERMS AND CONDITIONS)/);
    return { origin: "standard Apache-2.0 text; the crate has no licence file", text: terms ?? "" };
  }
  const mit = /Permission is hereby.*?DEALINGS IN THE SOFTWARE\./s.exec(
    readText(join(REPOSITORY, "client-wasm/js/NOTICE")),
  );
  if (!mit || !license?.split(/ OR |\//).includes("MIT")) throw new Error(`no licence text for ${name} (${license})`);
  const holders = authors.join(", ") || `the authors of ${repository ?? name}`;
  return { origin: "standard MIT text; the crate has no licence file", text: `Copyright (c) ${holders}\n\n${mit[0]}` };
}

/** @param {string[]} args */
function cargo(args) {
  return execFileSync("cargo", [...args, "--locked", "--color=never"], {
    cwd: REPOSITORY,
    encoding: "utf8",
    maxBuffer: Infinity,
  });
}

/** @param {string} path */
function readText(path) {
  return readFileSync(path, "utf8").replaceAll("\r\n", "\n").trimEnd();
}
