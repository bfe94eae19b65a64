// Every released entry point, export, method, field, option and string constant, such as an error code, still exists,
// and no released type has gained a required field.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { readNames } from "./names.mjs";

const current = readNames();

for (const version of ["0.2.0", "0.3.0"]) {
  const lines = readFileSync(new URL(`${version}.txt`, import.meta.url), "utf8").trim().split("\n").map((line) => line.split(" "));
  const released = new Map(lines.map(([label, ...words]) => [label, new Map(words.map((word) => word.split("=")))]));

  test(`the package has every name of ${version}`, () => {
    const pairs = pairsOf(released, () => true);
    assert.deepEqual(pairs.flatMap(({ node, members, path }) => absent([...members.keys()], node.members, path)), []);
    assert.equal(new Set(pairs.map(({ members }) => members)).size, released.size, "the record has unreachable lines");
  });

  test(`no type or parameter of ${version} has a new required field`, () => {
    // A result may have more fields than before.
    const pairs = pairsOf(released, (name) => !name.endsWith("()"));
    assert.deepEqual(pairs.flatMap(({ node, members, path }) => absent(node.required, members, path)), []);
  });
}

function absent(names, members, path) {
  return names.filter((name) => !members.has(name)).map((name) => `${path} > ${name}`);
}

/** Pairs the `members` of each released line with every `node` that is now in its place. */
function pairsOf(released, isFollowed) {
  const pairs = [];
  function visit(node, members, path) {
    if (pairs.some((pair) => pair.node === node && pair.members === members)) return;
    pairs.push({ node, members, path });
    for (const [name, label] of members) {
      if (label && node.members.has(name) && isFollowed(name)) visit(node.members.get(name), released.get(label), `${path} > ${name}`);
    }
  }
  visit(current, released.get("holdfast"), "holdfast");
  return pairs;
}
