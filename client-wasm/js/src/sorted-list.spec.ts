import assert from "node:assert/strict";
import { test } from "node:test";

import { difference, SortedList } from "./sorted-list.js";

const LETTERS = ["", "a", "/", "é", "\uFEFF", "\uFFFD", "😀", "😁"];
const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b));

test("random edits and listings agree with a map in UTF-8 order, and differences are exact", () => {
  let seed = 1;
  const random = (below: number): number => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % below;
  };
  const [list, model] = [new SortedList<{ key: string; version: string }>(), new Map<string, string>()];
  for (let round = 0; round < 2_000; round += 1) {
    const [before, old, isListing] = [Object.freeze(list.entries()), new Map(model), random(20) === 0];
    if (isListing) {
      list.beginListing();
      model.clear();
    }
    for (let edits = random(12); edits > 0; edits -= 1) {
      const [key, version] = [`${LETTERS[random(8)]}${LETTERS[random(8)]}`, String(random(3))];
      if (version === "0") {
        list.delete(key);
        model.delete(key);
      } else {
        list.put({ key, version });
        model.set(key, version);
      }
    }
    if (isListing) {
      list.endListing();
    }
    const after = list.entries();
    assert.deepEqual([...after], [...model.keys()].sort(byBytes).map((key) => ({ key, version: model.get(key) })));
    const changed = [...new Set([...old.keys(), ...model.keys()])].filter((key) => old.get(key) !== model.get(key)).sort(byBytes);
    assert.deepEqual(difference(before, after).map(([key, entry]) => [key, entry?.version]), changed.map((key) => [key, model.get(key)]));
    assert.equal(after === before, changed.length === 0);
  }
});

test("a listing that broke off deletes nothing, and does not count towards the next", () => {
  const list = new SortedList<string>();
  list.put("b");
  list.beginListing();
  list.put("a");
  list.beginListing();
  assert.deepEqual(list.entries(), ["a", "b"]);
  list.put("b");
  list.endListing();
  assert.deepEqual(list.entries(), ["b"]);
});
