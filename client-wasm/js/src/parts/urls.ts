/** The part for plain and signed URLs, signers and share links. */

export { plainSrcset, plainUrl } from "../plain-url.js";
export { createFolderShare, createShare, linkOf, listShares, revokeShare } from "../shares.js";
export { signing } from "../signed-url.js";
export { createSigner } from "../signer.js";
