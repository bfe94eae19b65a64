/** The entry `holdfast/next`: loaders for Next.js's `<Image>`, whose `src` is then a key. It imports nothing of Next.js. */

import { objectUrl } from "./endpoints.js";
import { needsOriginal } from "./picture-formats.js";
import { refusalOfRestriction } from "./restrictions.js";
import type { UrlOptions } from "./types.js";
import type { Signer } from "./url-types.js";

/** The default of a bucket's `image_sizes`. */
const IMAGE_SIZES = [64, 128, 200, 256, 400, 640, 800, 1200, 1600, 2048];
/** The nodes' limit. */
const PIXELS_MAX = 4_096;
/** The application's own files, and other sites' pictures. */
const NO_KEY = /^(\/|https?:\/\/)/;

/** Assignable to `ImageLoader` of `next/image`. */
export type ImageLoader = (props: { readonly src: string; readonly width: number; readonly quality?: number | undefined }) => string;

/** Options of {@link publicLoader}. */
export interface PublicLoaderOptions {
  /** The address of a node, load balancer or CDN. */
  readonly url: string | URL;
  readonly bucket: string;
  /** The plain numbers among the bucket's `image_sizes`, if it has its own. */
  readonly sizes?: readonly number[] | undefined;
  /** Pins the object's version, so that the picture is cached without revalidation. */
  readonly version?: string | undefined;
  /** The object's type. An AVIF or SVG is shown as it is. Default: judged by the key's extension. */
  readonly contentType?: string | undefined;
  /** Shows a GIF, WebP or APNG as its original, since a resized one is only the first frame. */
  readonly animated?: boolean | undefined;
}

/** Options of {@link signerLoader}. */
export interface SignerLoaderOptions extends Pick<UrlOptions, "version" | "format">, Pick<PublicLoaderOptions, "contentType" | "animated"> {
  /** Width divided by height. Crops the centre of the picture to it. */
  readonly aspectRatio?: number | undefined;
}

/**
 * For a bucket that anybody may read. Anonymous callers get only its `image_sizes` at the default quality, so the width is
 * rounded up to one of them, and `quality` is ignored. A `src` that begins with `/` or is a URL stays as it is.
 */
export function publicLoader({ url, bucket, sizes = IMAGE_SIZES, version, contentType, animated }: PublicLoaderOptions): ImageLoader {
  if (!/^(\/|https?:\/\/[^/])[^\s?#]*$/.test(String(url))) {
    throw new TypeError(`publicLoader: url must be an http:// or https:// address without a query, not ${JSON.stringify(url)}`);
  }
  if (typeof bucket !== "string" || bucket === "") {
    throw new TypeError(`publicLoader: bucket must be a bucket's name, not ${JSON.stringify(bucket)}`);
  }
  if (sizes.length === 0 || !sizes.every((size) => Number.isInteger(size) && size >= 1 && size <= PIXELS_MAX)) {
    throw new TypeError(`publicLoader: sizes must be whole numbers from 1 to ${PIXELS_MAX}, not ${JSON.stringify(sizes)}`);
  }
  const [base, ascending] = [String(url).replace(/\/+$/, ""), [...sizes].sort((a, b) => a - b)];
  return ({ src, width }) => {
    if (NO_KEY.test(src)) {
      return src;
    }
    const query = new URLSearchParams(version === undefined ? {} : { version });
    if (!needsOriginal(src, contentType, animated)) {
      query.set("width", String(ascending.find((size) => size >= width) ?? ascending.at(-1)));
      query.set("format", "auto");
    }
    return [objectUrl(base, bucket, src), String(query)].filter(Boolean).join("?");
  };
}

/** For private pictures, at any width and quality. Call it in each render, so that it has the renewed signer. */
export function signerLoader(signer: Pick<Signer, "url">, options: SignerLoaderOptions = {}): ImageLoader {
  const { version = null, format = "auto", aspectRatio, contentType, animated } = options;
  if (typeof signer?.url !== "function") {
    throw new TypeError("signerLoader needs a signer: render the <Image> once useSigner has one");
  }
  const refusal = refusalOfRestriction("signerLoader", options, ["version", "format"]);
  if (refusal !== undefined) {
    throw new TypeError(refusal);
  }
  if (aspectRatio !== undefined && !(aspectRatio > 0 && Number.isFinite(aspectRatio))) {
    throw new TypeError(`signerLoader: aspectRatio must be a positive number, not ${aspectRatio}`);
  }
  return ({ src, width: wanted, quality }) => {
    if (needsOriginal(src, contentType, animated)) {
      return signer.url(src, { version });
    }
    const width = Math.max(1, Math.floor(Math.min(wanted, PIXELS_MAX, PIXELS_MAX * (aspectRatio ?? 1))));
    const height = aspectRatio && Math.min(PIXELS_MAX, Math.max(1, Math.round(width / aspectRatio)));
    return signer.url(src, { version, width, height, quality, format });
  };
}
