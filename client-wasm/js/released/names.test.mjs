// Every released entry point, export, method, field, option and string constant, such as an error code, still exists.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { readNames } from "./names.mjs";

test("the package has every name of 0.2.0", () => {
  const lines = readFileSync(new URL("0.2.0.txt", import.meta.url), "utf8").trim().split("\n").map((line) => line.split(" "));
  const released = new Map(lines.map(([label, ...words]) => [label, { words, checked: new Set() }]));
  const missing = [];
  function check(node, label, path) {
    const { words, checked } = released.get(label);
    if (checked.has(node)) return;
    checked.add(node);
    for (const [name, type] of words.map((word) => word.split("="))) {
      if (!node.members.has(name)) missing.push(`${path} > ${name}`);
      else if (type) check(node.members.get(name), type, `${path} > ${name}`);
    }
  }
  check(readNames(), "holdfast", "holdfast");
  assert.deepEqual(missing, []);
  assert.deepEqual([...released].filter(([, { checked }]) => checked.size === 0), [], "the record has unreachable lines");
});
