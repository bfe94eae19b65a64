/** What the hooks take and return. Nothing here refers to React's types. */

import type { PrefixUsage } from "../access-types.js";
import type { StoreError } from "../errors.js";
import type { ObjectInfo, PutOptions } from "../types.js";
import type { ImageOptions, Signer, SignerOptions } from "../url-types.js";

/** Equal objects stay in key order. Define a function outside the component, or every render sorts again. */
export type ListingSort = "key" | "newest" | "oldest" | "largest" | "smallest" | ((a: ObjectInfo, b: ObjectInfo) => number);

/** Options of `useListing`. */
export interface UseListingOptions {
  /** The order of `objects`. Default: `key`. */
  readonly sort?: ListingSort | undefined;
  /** Keys that contain it after the prefix are rolled up into `prefixes`. */
  readonly delimiter?: string | undefined;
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
  /** The signer's prefix, all of which the user must be allowed to read. Default: the key up to its last `/`. */
  readonly prefix?: string | undefined;
  /** The candidates of `srcSet`, in pixels. */
  readonly widths?: readonly number[] | undefined;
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
