// Reads a rules file, and follows its changes. The binary parses it.
//
// It polls by name: file system events lose a file that an editor replaces, and are missing on many shared folders.

import { readFileSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** The node's limit for a bucket's settings. */
const FILE_BYTES_MAX = 64 << 10;
/** A change counts once two polls agree on it, which skips the states in the middle of a save. */
const POLL_MS = 200;
const RETRY_MS = 2000;

/** The rules or the bucket's name are wrong, so the same attempt would fail again. */
export class RulesError extends Error {}

/**
 * @param {string} file
 * @returns {Buffer | RulesError}
 */
export function readRules(file) {
  try {
    const stats = statSync(file);
    if (!stats.isFile()) return new RulesError(`${file} is not a file`);
    if (stats.size > FILE_BYTES_MAX) return new RulesError(`${file} is larger than 64 KiB`);
    const content = readFileSync(file);
    // An empty file is valid TOML, but more likely a save that has just begun.
    if (content.toString().trim() !== "") return content;
    return new RulesError(`${file} is empty. To deny everything, write \`allow = []\``);
  } catch (error) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (error);
    return new RulesError(code === "ENOENT" ? `${file} does not exist` : `${file} cannot be read (${code})`);
  }
}

/**
 * Applies each change, one at a time, and reports failures. It never ends.
 * @param {string} file
 * @param {Buffer} applied The content that is in force.
 * @param {(content: Buffer) => Promise<void>} apply
 */
export async function followRules(file, applied, apply) {
  /** @type {Buffer | RulesError | undefined} */
  let handled = applied;
  /** @type {Buffer | RulesError} */
  let latest = applied;
  for (;;) {
    await sleep(POLL_MS);
    const previous = latest;
    latest = readRules(file);
    if (!isSame(latest, previous) || isSame(latest, handled)) continue;
    handled = latest;
    try {
      if (latest instanceof RulesError) throw latest;
      await apply(latest);
    } catch (error) {
      const isFinal = error instanceof RulesError;
      const consequence = isFinal ? "The previous rules stay in force." : "Trying again.";
      console.error(`error: ${/** @type {Error} */ (error).message}\n${consequence}`);
      if (isFinal) continue;
      handled = undefined;
      await sleep(RETRY_MS);
    }
  }
}

/** @param {Buffer | RulesError} one @param {Buffer | RulesError | undefined} other */
function isSame(one, other) {
  if (one instanceof RulesError) return other instanceof RulesError && one.message === other.message;
  return Buffer.isBuffer(other) && one.equals(other);
}
