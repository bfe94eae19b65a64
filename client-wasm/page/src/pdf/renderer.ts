/**
 * Draws the pages of an untrusted PDF on a canvas. A worker parses the file, and only pixels reach the page: there is no text, link or
 * form layer, and pdf.js's script engine is not in the build. This file is a script of its own, so import only its types, and load it
 * with `loadPart`.
 *
 * pdfjs-dist stays below 5.6: later versions either have CVE-2026-16633 or need Node.js 22. Its legacy build has polyfills for Safari 16.
 */

import { getDocument, type PDFDocumentProxy, PDFWorker, VerbosityLevel } from "pdfjs-dist/legacy/build/pdf.mjs";

/** A page of A3 that was scanned at 600 dpi has 70 million. Larger pictures are left out. */
const IMAGE_PIXELS_MAX = 80_000_000;

export interface OpenOptions {
  /** Runs pdf-worker.js. Terminating it frees the document. */
  readonly worker: Worker;
  /** The folder with the image decoders and symbol fonts, with a final slash. */
  readonly assetsUrl: string;
  /** Called if some text needs one of Adobe's character maps, which are too large to embed in a node. */
  onMissingText(): void;
}

export interface DrawOptions {
  /** The length of the canvas's longer side. */
  readonly pixels: number;
  readonly signal: AbortSignal;
}

export class Pdf {
  readonly #document: PDFDocumentProxy;

  /** Takes over `bytes`. Rejects with a message for the user. */
  static async open(bytes: ArrayBuffer, { worker, assetsUrl, onMissingText }: OpenOptions): Promise<Pdf> {
    const task = getDocument({
      data: bytes,
      worker: PDFWorker.create({ port: worker, verbosity: VerbosityLevel.ERRORS }),
      verbosity: VerbosityLevel.ERRORS,
      isEvalSupported: false,
      enableXfa: false,
      maxImageSize: IMAGE_PIXELS_MAX,
      wasmUrl: assetsUrl,
      standardFontDataUrl: assetsUrl,
      useWorkerFetch: false,
      CMapReaderFactory: class {
        async fetch(): Promise<never> {
          onMissingText();
          throw new Error("the console has no character maps");
        }
      },
    });
    try {
      return new Pdf(await task.promise);
    } catch (cause) {
      const isEncrypted = cause instanceof Error && cause.name === "PasswordException";
      throw new Error(isEncrypted ? "This PDF is encrypted with a password. Download it to open it." : "This file is damaged, or is not a PDF.", { cause });
    }
  }

  private constructor(document: PDFDocumentProxy) {
    this.#document = document;
  }

  get pages(): number {
    return this.#document.numPages;
  }

  /** Pages are numbered from 1. Rejects with a message for the user. */
  async draw(number: number, { pixels, signal }: DrawOptions): Promise<HTMLCanvasElement> {
    try {
      const page = await this.#document.getPage(number);
      const { width, height } = page.getViewport({ scale: 1 });
      const viewport = page.getViewport({ scale: pixels / Math.max(width, height) });
      const canvas = document.createElement("canvas");
      canvas.width = Math.ceil(viewport.width);
      canvas.height = Math.ceil(viewport.height);
      signal.throwIfAborted();
      const task = page.render({ canvas, viewport });
      signal.addEventListener("abort", () => task.cancel());
      await task.promise.finally(() => page.cleanup());
      return canvas;
    } catch (cause) {
      throw new Error(`Page ${number} of this PDF is damaged.`, { cause });
    }
  }

  /** Removes the document's fonts from the page, which needs a last answer from the worker. */
  close(): Promise<void> {
    return this.#document.destroy();
  }
}
