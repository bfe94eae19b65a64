// Reads the parts of the repository's Markdown that the tests check: code blocks, headings and links.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const CODE_BLOCK = /^( *)```(\w*)[^\n]*\n(.*?)^\1```$/gms;

export const read = (page) => readFileSync(resolve(ROOT, page), "utf8");
const prose = (page) => read(page).replace(CODE_BLOCK, "");

/** The code blocks of a `##` section. They must have exactly `languages`, so that a new one cannot go untested. */
export function snippets(page, heading, languages) {
  const section = read(page).split(/^## /m).find((text) => text.startsWith(`${heading}\n`));
  assert(section, `${page} has no section "${heading}"`);
  const blocks = [...section.matchAll(CODE_BLOCK)];
  assert.deepEqual(blocks.map((block) => block[2]), languages, `unexpected code blocks in ${page}, "${heading}"`);
  return blocks.map((block) => block[3]);
}

/** The anchors of a page's headings, by GitHub's rules. */
export function anchors(page) {
  const found = new Set();
  for (const [, heading] of prose(page).matchAll(/^#+ (.*)$/gm)) {
    const slug = heading.toLowerCase().replace(/\]\(.*?\)|[^\p{L}\p{N} _-]/gu, "").replaceAll(" ", "-");
    let anchor = slug;
    for (let count = 1; found.has(anchor); count++) anchor = `${slug}-${count}`;
    found.add(anchor);
  }
  return found;
}

/** The targets of inline links, images and link definitions, except absolute URLs. */
export function relativeLinks(page) {
  const targets = prose(page).replace(/`[^`]*`/g, "").match(/(?<=\]\(|^\[[^\]\n]+\]: )[^\s)]+/gm) ?? [];
  return targets.filter((target) => !/^[a-z]+:/.test(target));
}
