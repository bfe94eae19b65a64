/** The part for puts of more than 1 MiB, and their notes. */

export { putLarge } from "../large-put.js";
export { unfinished } from "../unfinished.js";
