/** What the hooks take and return. Nothing here refers to React's types. */

import type { PrefixUsage } from "../access-types.js";
import type { StoreError } from "../errors.js";
import type { Grant, Grants } from "../grant-types.js";
import type { ObjectInfo, PutOptions } from "../types.js";
import type { ImageOptions, IssuedShareLink, Shares, Signer, SignerOptions } from "../url-types.js";
import type { Trash, TrashEntry, VersionInfo, Versions } from "../version-types.js";

/** Equal objects stay in key order. Define a function outside the component, or every render sorts again. */
export type ListingSort = "key" | "newest" | "oldest" | "largest" | "smallest" | ((a: ObjectInfo, b: ObjectInfo) => number);

/** Options of `useListing`. */
export interface UseListingOptions {
  /** The order of `objects`. Default: `key`. */
  readonly sort?: ListingSort | undefined;
  /** Keys that contain it after the prefix are rolled up into `prefixes`. */
  readonly delimiter?: string | undefined;
  /** Shown on the server, and in the browser while the status is `loading`. */
  readonly initial?: InitialListing | null | undefined;
}

/** The result of `listPage` or `find`, which may have passed through JSON. */
export interface InitialListing {
  readonly objects: readonly (Omit<ObjectInfo, "modified"> & { readonly modified: Date | string })[];
  readonly prefixes?: readonly string[] | undefined;
}

/** Options of `useSigner`. Components share a signer if these and the prefix are equal. */
export type UseSignerOptions = Pick<SignerOptions, "expiresIn" | "window">;

/** The result of `useSigner`. */
export interface SignerState {
  /** Undefined until the node has answered. A new object whenever its URLs change, so it works as a dependency or a prop. */
  readonly signer: Signer | undefined;
  /** Why there is no signer. While `error.retryable` is set, the hook keeps trying. */
  readonly error: StoreError | undefined;
}

/** Options of `usePicture`. */
export interface UsePictureOptions extends ImageOptions, UseSignerOptions {
  /** The signer's prefix, all of which the user must be allowed to read. Default: the key's folder, or the key if that is forbidden. */
  readonly prefix?: string | undefined;
  /** The candidates of `srcSet`, in pixels. */
  readonly widths?: readonly number[] | undefined;
  /** Shows a GIF, WebP or APNG as its original, since a resized one is only the first frame. */
  readonly animated?: boolean | undefined;
}

/** The result of `usePicture`. */
export interface PictureState {
  /** Undefined until there is a signer. */
  readonly src: string | undefined;
  /** Undefined without `widths`. */
  readonly srcSet: string | undefined;
  /** Why there is no URL. A picture that fails to load is reported by `<img onError>` instead. */
  readonly error: StoreError | undefined;
}

/** Options of `useUsage`. */
export interface UseUsageOptions {
  /** False: does not watch the prefix, and so refreshes only after `useUploads`' uploads and on `refresh()`. Default: true. */
  readonly watch?: boolean | undefined;
}

/** The result of `useUsage`. */
export interface UsageState {
  /** Undefined until the first answer. It stays during a refresh, and after a failed one. */
  readonly usage: PrefixUsage | undefined;
  readonly error: StoreError | undefined;
  /** Asks again. It never rejects: a failure sets `error`. */
  readonly refresh: () => Promise<void>;
}

/** A body that `retry` can read again, which a stream is not. */
export type UploadBody = Blob | ArrayBuffer | ArrayBufferView | string;

/** `uploading` includes the wait for its turn, or for the connection. */
export type UploadState = "uploading" | "paused" | "done" | "error" | "cancelled";

/** One upload at one moment. It is the same object until it changes, and its functions never change. */
export interface UploadItem {
  /** Unique in the page, for React's `key`. */
  readonly id: string;
  readonly key: string;
  /** The body, if it is a File. */
  readonly file: File | undefined;
  readonly state: UploadState;
  /** Bytes that have left. */
  readonly loaded: number;
  /** Bytes in all. */
  readonly total: number;
  /** Set in the state `error`. */
  readonly error: StoreError | undefined;
  /** The stored object, in the state `done`. */
  readonly info: ObjectInfo | undefined;
  /** Holds back further requests. Those under way finish, so a small upload may still become `done`. */
  readonly pause: () => void;
  readonly resume: () => void;
  /** Ends it, and frees its chunks. If its last request had left, the object may be stored all the same. */
  readonly cancel: () => void;
  /** Starts again after `error` or `cancelled`. A file continues with the chunks that the nodes still have. */
  readonly retry: () => void;
}

/** The result of `useUploads`. Its functions change only with the store. */
export interface UploadsState {
  /** Oldest first. */
  readonly uploads: readonly UploadItem[];
  /** Starts a put. The promise is that of the first try; ignoring it causes no unhandled rejection. */
  readonly upload: (key: string, body: UploadBody, options?: PutOptions) => Promise<ObjectInfo>;
  /** Removes the uploads that are `done`, `error` or `cancelled`. */
  readonly clear: () => void;
}

/** What the hooks for grants, links, the trash and versions share. Their functions change only with the store. */
export interface ListState {
  /** True until the first answer or error. */
  readonly loading: boolean;
  /** Why the last fetch failed. While `error.retryable` is set, the list stays and the hook keeps trying. */
  readonly error: StoreError | undefined;
  /** Fetches again. It never rejects: a failure sets `error`. */
  readonly refresh: () => Promise<void>;
}

/** The result of `useGrants`. */
export interface GrantsState extends ListState, Pick<Grants, "create" | "invite" | "revoke"> {
  /** Newest first, with open invitations. */
  readonly grants: readonly Grant[];
}

/** The result of `useReceivedGrants`. */
export interface ReceivedGrantsState extends ListState, Pick<Grants, "accept"> {
  /** Newest first. */
  readonly grants: readonly Grant[];
  /** Gives up a grant, unless it is a group's. */
  readonly leave: Grants["revoke"];
}

/** The result of `useShareLinks`. */
export interface ShareLinksState extends ListState, Pick<Shares, "create" | "createFolder" | "revoke"> {
  /** Newest first. */
  readonly links: readonly IssuedShareLink[];
}

/** Options of `useTrash` and `useVersions`. */
export interface UseHistoryOptions {
  /** The most entries to fetch. Default: 1,000. */
  readonly limit?: number | undefined;
}

/** The result of `useTrash`. */
export interface TrashState extends ListState, Pick<Trash, "undelete" | "purge" | "empty"> {
  /** In key order. */
  readonly entries: readonly TrashEntry[];
  /** False while loading, and if there are more than `limit`. */
  readonly complete: boolean;
}

/** The result of `useVersions`. */
export interface VersionsState extends ListState, Pick<Versions, "restore" | "purge"> {
  /** Newest first. */
  readonly versions: readonly VersionInfo[];
  /** False while loading, and if there are more than `limit`. */
  readonly complete: boolean;
}
