// The comment that a deploy appends to a bucket's settings. The next deploy knows from it whose they are, and whether they were edited.

import { createHash } from "node:crypto";

const SIGNED = /^(?<rules>.*)\n# Deployed for (?<domain>\S+), checksum \w+\n$/s;

/** The comment comes last, so that errors name the lines of the user's file. @param {string} rules @param {string} domain */
export function signRules(rules, domain) {
  const checksum = createHash("sha256").update(rules).digest("hex").slice(0, 16);
  return `${rules}\n# Deployed for ${domain}, checksum ${checksum}\n`;
}

/** The settings without a deploy's comment. @param {string} config */
export function unsigned(config) {
  return SIGNED.exec(config)?.groups?.rules ?? config;
}

/** The domain in a deploy's comment, even if the settings above it were edited since. @param {string} config */
export function lastDomainOf(config) {
  return SIGNED.exec(config)?.groups?.domain;
}

/** The domain whose deploy wrote these settings. Undefined if none did, or if they were edited since. @param {string} config */
export function signerOf(config) {
  const { rules, domain } = SIGNED.exec(config)?.groups ?? {};
  if (rules === undefined || domain === undefined) return undefined;
  return signRules(rules, domain) === config ? domain : undefined;
}
