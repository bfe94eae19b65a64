// The built package uses no API that the oldest browsers of docs/javascript.md lack. The compiler already limits the language to
// ES2022, but its DOM types have no version, and bundled dependencies are not checked.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";

const DIST = new URL("../dist/", import.meta.url);
/** Safari 16.4 lacks each of these. */
const NEWER_APIS = [
  "AbortSignal.any",
  "Map.groupBy",
  "Object.groupBy",
  "Promise.try",
  "Promise.withResolvers",
  "ReadableStream.from",
  "Response.json",
  "URL.canParse",
  "URL.parse",
  "Uint8Array.fromBase64",
  "Uint8Array.fromHex",
  "requestIdleCallback",
];

test("the package avoids APIs that are newer than Safari 16.4", () => {
  const scripts = readdirSync(DIST).filter((name) => name.endsWith(".js"));
  assert(scripts.includes("admin.js") && scripts.includes("browser.js"));
  const uses = scripts.flatMap((name) => {
    const code = readFileSync(new URL(name, DIST), "utf8");
    return NEWER_APIS.filter((api) => code.includes(`${api}(`)).map((api) => `${name}: ${api}`);
  });
  assert.deepEqual(uses, []);
});
