// Runs the suites side by side. Each has its own nodes and browser context.

import { test } from "node:test";
import { options } from "./options.mjs";

/** Enough to keep two cores busy while a suite waits for a timer. Measurements run alone. */
const CONCURRENCY = options.full ? 1 : 3;

/** @typedef {(t: import("node:test").TestContext) => Promise<void>} Body */

/** @type {Map<string, Body>} */
const suites = new Map();

/** @param {string} name @param {Body} body */
export function suite(name, body) {
  suites.set(name, body);
}

/** Starts them in the order of their declaration. */
export function runSuites() {
  return test("the console", { concurrency: CONCURRENCY }, async (t) => {
    await Promise.all(Array.from(suites, ([name, body]) => t.test(name, body)));
  });
}
