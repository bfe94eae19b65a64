/**
 * Draws the pages of an untrusted PDF on a canvas. A worker parses the file, and only pixels reach the page: there is no text, link or
 * form layer, and pdf.js's script engine is not in the build. This file is a script of its own, so import only its types, and load it
 * with `loadPart`.
 *
 * The legacy build of pdf.js has polyfills for browsers that are not the newest.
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
      enableXfa: false,
      maxImageSize: IMAGE_PIXELS_MAX,
      useWorkerFetch: false,
      BinaryDataFactory: class {
        async fetch({ kind, filename }: { kind: string; filename: string }): Promise<Uint8Array> {
          if (kind === "cMapUrl") {
            onMissingText();
            throw new Error("the console has no character maps");
          }
          const response = await fetch(`${assetsUrl}${filename}`);
          if (!response.ok) throw new Error(`cannot load ${filename}: status ${response.status}`);
          return new Uint8Array(await response.arrayBuffer());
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
    return this.#document.loadingTask.destroy();
  }
}
