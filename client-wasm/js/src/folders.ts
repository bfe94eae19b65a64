/** The entry `holdfast/folders`. It works on the application's Store, and loads nothing of the main entry itself. */

export { safeName } from "./folders/archive-names.js";
export { renamePrefix } from "./folders/rename.js";
export type * from "./folders/types.js";
export { unshare } from "./folders/unshare.js";
export { zip, zipEntries } from "./folders/zip.js";
