/** Decodes a picture, or a video's first frame, in the uploading browser. */

import { rgbaToThumbHash } from "thumbhash";

/** ThumbHash takes at most 100 pixels a side, and keeps 7 frequencies. A thinner sample than 8 would alias them. */
const [SAMPLE_PIXELS_MIN, SAMPLE_PIXELS_MAX] = [8, 64];
/** Browsers may never load a video in a hidden tab, and the upload is waiting. */
const LOAD_TIMEOUT_MS = 5_000;
/** On a busy machine a frame is drawable only some time after `seeked`. One that stays blank this long is transparent. */
const FRAME_WAIT_MS = 1_000;
const FRAME_POLL_MS = 20;

/** Files take turns: one of 48 megapixels decodes to 192 MB, and users drop hundreds. */
let last: Promise<unknown> = Promise.resolve();

/** The metadata `width`, `height` and `thumbhash`. Empty if this runtime cannot decode the file, so that it is uploaded anyway. */
export async function describe(file: Blob): Promise<Record<string, string>> {
  if (typeof file?.arrayBuffer !== "function" || typeof file.size !== "number") {
    throw new TypeError("describe: the argument must be a File or Blob");
  }
  if (!/^(image|video)\//.test(file.type)) {
    return {};
  }
  const result = last.then(() => (/^(video\/|image\/svg)/.test(file.type) ? fromElement(file) : fromBitmap(file))).catch(() => ({}));
  last = result;
  return result;
}

/** Decodes off the main thread, applies the EXIF orientation, and works in workers. */
async function fromBitmap(file: Blob): Promise<Record<string, string>> {
  const bitmap = await createImageBitmap(file);
  try {
    return metadataOf(bitmap, bitmap.width, bitmap.height);
  } finally {
    bitmap.close();
  }
}

async function fromElement(file: Blob): Promise<Record<string, string>> {
  const video = file.type.startsWith("video/") ? document.createElement("video") : undefined;
  const element = video ? Object.assign(video, { muted: true, playsInline: true, preload: "auto" }) : new Image();
  const url = URL.createObjectURL(file);
  let timer: ReturnType<typeof setTimeout> | undefined;
  try {
    await new Promise((resolve, reject) => {
      timer = setTimeout(reject, LOAD_TIMEOUT_MS);
      // At `loadeddata` a frame may still be blank. A seek has it decoded.
      video?.addEventListener("loadedmetadata", () => Object.assign(video, { currentTime: 0.001 }));
      Object.assign(element, { onload: resolve, onseeked: resolve, onerror: reject, src: url });
    });
    const deadline = performance.now() + FRAME_WAIT_MS;
    while (video?.videoWidth && isBlank(video) && performance.now() < deadline) {
      await new Promise((resolve) => setTimeout(resolve, FRAME_POLL_MS));
    }
    return metadataOf(element, video?.videoWidth ?? element.width, video?.videoHeight ?? element.height);
  } finally {
    clearTimeout(timer);
    // Frees the decoder.
    element.removeAttribute("src");
    video?.load();
    URL.revokeObjectURL(url);
  }
}

function isBlank(video: HTMLVideoElement): boolean {
  const context = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
  context?.drawImage(video, 0, 0, 1, 1);
  return context?.getImageData(0, 0, 1, 1).data[3] === 0;
}

function metadataOf(source: CanvasImageSource, width: number, height: number): Record<string, string> {
  const scaled = (side: number): number => Math.max(SAMPLE_PIXELS_MIN, Math.round(SAMPLE_PIXELS_MAX * side / Math.max(width, height)));
  const [columns, rows] = [scaled(width), scaled(height)];
  const context = width > 0 && height > 0 && new OffscreenCanvas(columns, rows).getContext("2d", { willReadFrequently: true });
  if (!context) {
    return {};
  }
  context.imageSmoothingQuality = "medium";
  context.drawImage(source, 0, 0, columns, rows);
  const hash = rgbaToThumbHash(columns, rows, context.getImageData(0, 0, columns, rows).data);
  return { width: String(width), height: String(height), thumbhash: btoa(String.fromCharCode(...hash)) };
}
