/** The hasher of the entries for browsers, whose worker is a file beside them. */

import { Hasher } from "./hasher.js";

/** Bundlers know this one literal expression, and take the script along. */
const createWorker = (): Worker => new Worker(new URL("./hash-worker.js", import.meta.url), { type: "module" });
let hasher: Hasher | undefined;

/** One for all stores. What runs in a worker itself keeps no page waiting, so it starts no other. */
export function pageHasher(): Hasher {
  hasher ??= new Hasher(typeof document === "object" ? createWorker : undefined);
  return hasher;
}
