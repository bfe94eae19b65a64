/** `useSigner` and `usePicture`: URLs of private objects that renew themselves. */

import { useCallback, useMemo } from "react";

import type { StoreError } from "../errors.js";
import { needsOriginal } from "../picture-formats.js";
import { refusalOfRestriction } from "../restrictions.js";
import type { BaseStore } from "../store.js";
import type { ImageOptions, ObjectRef, Signer } from "../url-types.js";
import { NO_SIGNER, SignerSource } from "./signer-source.js";
import type { Source } from "./source.js";
import type { PictureState, SignerState, UsePictureOptions, UseSignerOptions } from "./types.js";
import { useSource } from "./use-source.js";
import type { UserData } from "./user-data.js";

const SIGNER_OPTIONS = ["expiresIn", "window"];
const PICTURE_OPTIONS = [...SIGNER_OPTIONS, "prefix", "download", "version", "width", "height", "fit", "quality", "format"];

/** A signer for the keys under `prefix`: one call, however many components use it. Without a prefix it does nothing. */
export function useSigner(store: BaseStore, prefix: string | null | undefined, options: UseSignerOptions = {}): SignerState {
  return useSharedSigner(store, prefix, options, refusalOfRestriction("useSigner", options, SIGNER_OPTIONS));
}

/** The `src` and `srcSet` of an `<img>`. Pass an ObjectInfo, so that the browser caches the picture without revalidating it. */
export function usePicture(store: BaseStore, object: ObjectRef | null | undefined, options: UsePictureOptions = {}): PictureState {
  const { prefix, widths, animated, expiresIn, window, ...image } = options;
  const key = typeof object === "string" ? object : object?.key;
  const folder = key === undefined ? undefined : prefix ?? key.slice(0, key.lastIndexOf("/") + 1);
  const ofFolder = useSharedSigner(store, folder, { expiresIn, window }, refusalOfRestriction("usePicture", options, PICTURE_OPTIONS));
  // The caller may read the file but not its folder, as through a file's grant.
  const needsOwnSigner = prefix === undefined && ofFolder.error?.code === "forbidden";
  const ofFile = useSharedSigner(store, needsOwnSigner ? key : undefined, { expiresIn, window });
  const { signer, error } = needsOwnSigner ? ofFile : ofFolder;
  const isOriginal = needsOriginal(key ?? "", (object as { contentType?: string } | null | undefined)?.contentType, animated);
  // Callers pass new literals on every render, and each URL costs a MAC.
  const request = JSON.stringify([key, typeof object === "object" && object?.version, widths, image, isOriginal]);
  // biome-ignore lint/correctness/useExhaustiveDependencies: `request` stands for the object and the options.
  return useMemo(() => {
    if (signer === undefined || object === null || object === undefined) {
      return { src: undefined, srcSet: undefined, error };
    }
    try {
      return { ...(isOriginal ? urlsOf(signer, object) : urlsOf(signer, object, widths, image)), error };
    } catch (invalid) {
      return { src: undefined, srcSet: undefined, error: invalid as StoreError };
    }
  }, [signer, error, request]);
}

/** With a `refusal`, it asks for no signer, and gives that message as its error. */
function useSharedSigner(store: BaseStore, prefix: string | null | undefined, { expiresIn, window }: UseSignerOptions, refusal?: string): SignerState {
  const open = useCallback((data: UserData): Source<SignerState> => {
    if (prefix === null || prefix === undefined) {
      return constant(NO_SIGNER);
    }
    if (refusal !== undefined) {
      return constant({ signer: undefined, error: store.identity().errorOf({ code: "invalid", message: refusal }) });
    }
    return data.shared(JSON.stringify(["signer", prefix, expiresIn, window]), () => new SignerSource(store, prefix, { expiresIn, window }));
  }, [store, prefix, expiresIn, window, refusal]);
  return useSource(store, NO_SIGNER, open);
}

function constant(state: SignerState): Source<SignerState> {
  return { subscribe: () => () => undefined, getSnapshot: () => state };
}

function urlsOf(signer: Signer, object: ObjectRef, widths?: readonly number[], image: ImageOptions = {}): Omit<PictureState, "error"> {
  if (widths === undefined) {
    return { src: signer.url(object, image), srcSet: undefined };
  }
  const srcSet = signer.srcset(object, widths, image);
  // Without a size, `src` would be the original.
  const width = image.width ?? (image.height === undefined ? Math.max(...widths) : undefined);
  return { src: signer.url(object, { ...image, width, format: image.format ?? "auto" }), srcSet };
}
