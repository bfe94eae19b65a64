/**
 * Opens and draws PDFs with PDF.js. A PDF is untrusted, so it only ever becomes pixels: the layers that would turn its links,
 * forms and text into elements are not used, and its scripts have no engine, because the viewer and the sandbox are not loaded.
 */

// The legacy build has polyfills for browsers that are not the newest.
import { GlobalWorkerOptions, getDocument, type PDFDocumentLoadingTask, type PDFPageProxy, type RenderTask } from "pdfjs-dist/legacy/build/pdf.mjs";
import workerUrl from "pdfjs-dist/legacy/build/pdf.worker.min.mjs?url";

import { errorText } from "../text.js";

/** Character maps, fonts and image decoders, fetched only for a PDF that needs them. vite.config.ts copies them into a build. */
const DATA_URL = new URL(import.meta.env.DEV ? "/node_modules/pdfjs-dist/" : `${import.meta.env.BASE_URL}pdfjs/`, location.href).href;

/** Safari on phones refuses a canvas of over 16 megapixels, and several pages are drawn at a time. */
const CANVAS_PIXELS_MAX = 8_000_000;
const CANVAS_SIDE_MAX = 8_192;

GlobalWorkerOptions.workerSrc = workerUrl;

/** PDF.js needs these two, and has no polyfills for them. */
export const canShowPdfs = "withResolvers" in Promise && "transferToFixedLength" in ArrayBuffer.prototype;

/** Call `destroy` on the result, which ends its worker. */
export function openPdf(bytes: ArrayBuffer): PDFDocumentLoadingTask {
  return getDocument({
    // PDF.js takes the buffer away from its caller.
    data: bytes.slice(0),
    enableXfa: false,
    cMapUrl: `${DATA_URL}cmaps/`,
    iccUrl: `${DATA_URL}iccs/`,
    standardFontDataUrl: `${DATA_URL}standard_fonts/`,
    wasmUrl: `${DATA_URL}wasm/`,
  });
}

/** Sizes `canvas` for `width` device pixels, or as many as are safe, and draws the page. */
export function drawPage(page: PDFPageProxy, canvas: HTMLCanvasElement, width: number): RenderTask {
  const natural = page.getViewport({ scale: 1 });
  const scale = Math.min(
    width / natural.width,
    Math.sqrt(CANVAS_PIXELS_MAX / (natural.width * natural.height)),
    CANVAS_SIDE_MAX / Math.max(natural.width, natural.height),
  );
  const viewport = page.getViewport({ scale });
  canvas.width = Math.ceil(viewport.width);
  canvas.height = Math.ceil(viewport.height);
  return page.render({ canvas, viewport });
}

export function pdfErrorText(error: unknown): string {
  const name = error instanceof Error ? error.name : "";
  if (name === "PasswordException") return "This PDF is protected by a password. Download it to open it.";
  if (name === "InvalidPDFException") return "This file is damaged, or is not a PDF.";
  return `This PDF cannot be shown, and may be damaged: ${errorText(error)}`;
}
