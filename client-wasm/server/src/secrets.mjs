// The secrets of a store with rules. They stay in its data folder, so that tokens and links survive a restart.

import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** A node keeps this file in its data folder while the folder is secured. */
const SECURED_MARK = "secured";

/** @param {string} dataDir */
export function secretFiles(dataDir) {
  const folder = join(dataDir, "secrets");
  return {
    folder,
    node: join(folder, "secrets.toml"),
    adminKey: join(folder, "admin.key"),
    tokenSecret: join(folder, "token.key"),
  };
}

/** @param {string} dataDir */
export function wasUsedWithRules(dataDir) {
  return existsSync(join(dataDir, SECURED_MARK)) && existsSync(secretFiles(dataDir).tokenSecret);
}

/**
 * Creates the secrets on first use, all or none.
 * @param {string} binary
 * @param {string} dataDir
 */
export function ensureSecrets(binary, dataDir) {
  const files = secretFiles(dataDir);
  if (existsSync(files.folder)) {
    const missing = Object.values(files).find((file) => !existsSync(file));
    if (missing) throw new Error(`${missing} is missing; restore it, or choose another --data-dir`);
    return files;
  }
  if (existsSync(join(dataDir, SECURED_MARK))) {
    throw new Error(`${dataDir} is secured with secrets that are not in ${files.folder}; choose another --data-dir`);
  }
  // Only the owner can open this folder.
  const draft = mkdtempSync(`${files.folder}-`);
  try {
    writeFileSync(join(draft, ".gitignore"), "*\n");
    execFileSync(binary, ["init", draft, "--no-tls"], { stdio: "pipe" });
    rmSync(join(draft, "node.toml"));
    writeFileSync(join(draft, "token.key"), randomBytes(32).toString("hex"), { mode: 0o600, flush: true });
    renameSync(draft, files.folder);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
  return files;
}
