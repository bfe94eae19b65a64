/** The part for old versions, the trash and locks. */

export { selecting } from "../versions/arguments.js";
export { emptyTrash } from "../versions/empty-trash.js";
export { trashUnder, versionsOfKey, versionsUnder } from "../versions/listings.js";
export { purgeKey, purgeVersion, restore, setLock, undelete } from "../versions/mutations.js";
export { rewind } from "../versions/rewind.js";
