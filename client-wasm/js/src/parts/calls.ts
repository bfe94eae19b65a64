/** The part for calls that most pages do not make. */

export { deleteBucket, listBuckets, putBucket } from "../bucket-calls.js";
export { statusRequest } from "../cluster-status.js";
export { copy } from "../copy.js";
export { deletePrefix } from "../delete-prefix.js";
export { find } from "../find.js";
export { renameStep, unshare } from "../folder-calls.js";
export { acceptGrant, createGrant, eachGrant, listGrants, revokeGrant, setGrantRole, whoami } from "../grant-calls.js";
export { setMetadata, update } from "../update.js";
export { usageRequest } from "../usage.js";
