// Reads the admin key, and refuses one that git has or would take.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { basename, dirname } from "node:path";

import { SETTINGS_FILE } from "./settings.mjs";

/** The exit code of `git check-ignore` for a file that is not ignored. Outside a repository it is 128. */
const NOT_IGNORED = 1;

/** @param {string} file */
export function readAdminKey(file) {
  let key;
  try {
    key = readFileSync(file, "utf8").trim();
  } catch (cause) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (cause);
    // The value is not repeated, since it may be the key itself.
    throw new Error(`cannot read the file that "adminKeyFile" names in ${SETTINGS_FILE} (${code}). Copy the server's admin.key there.`, { cause });
  }
  if (key === "") throw new Error(`${file} is empty. Copy the server's admin.key there.`);

  /** @param {string[]} args */
  const git = (args) => spawnSync("git", [...args, "--", basename(file)], { cwd: dirname(file), stdio: "ignore" }).status;
  if (git(["ls-files", "--error-unmatch"]) === 0) {
    throw new Error(`git tracks the admin key in ${file}. Remove it with \`git rm --cached\`, and replace the key if it was ever pushed.`);
  }
  if (git(["check-ignore", "--quiet"]) === NOT_IGNORED) {
    throw new Error(`git would commit the admin key in ${file}. Add the file to .gitignore.`);
  }
  return key;
}
