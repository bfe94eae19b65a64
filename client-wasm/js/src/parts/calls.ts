/** The part for calls that most pages do not make. */

export { deleteBucket, listBuckets, putBucket } from "../bucket-calls.js";
export { statusRequest } from "../cluster-status.js";
export { copy } from "../copy.js";
export { deletePrefix } from "../delete-prefix.js";
export { setMetadata, update } from "../update.js";
export { usageRequest } from "../usage.js";
