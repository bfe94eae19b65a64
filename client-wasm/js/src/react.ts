/** The entry `holdfast/react`. It works on the application's Store, and loads nothing of the main entry itself. */

export type * from "./react/types.js";
export { useConnection } from "./react/use-connection.js";
export { useTrash, useVersions } from "./react/use-history.js";
export { useListing } from "./react/use-listing.js";
export { useGrants, useReceivedGrants, useShareLinks } from "./react/use-sharing.js";
export { usePicture, useSigner } from "./react/use-signer.js";
export { useUploads } from "./react/use-uploads.js";
export { useUsage } from "./react/use-usage.js";
