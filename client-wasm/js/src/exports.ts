/** What every entry of the package exports beside its own `Store` and `preload`. */

export type * from "./access-types.js";
export type * from "./connection-types.js";
export * from "./errors.js";
export type * from "./grant-types.js";
export { keepPlaying } from "./keep-playing.js";
export type * from "./types.js";
export type * from "./url-types.js";
export type * from "./version-types.js";
export type * from "./watch-types.js";
