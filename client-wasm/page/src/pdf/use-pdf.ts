/** Downloads a PDF and opens it, for as long as a component shows it. */

import type { ObjectInfo, Store } from "holdfast";
import { useEffect, useState } from "react";
import { useSession } from "../session/session.js";
import { assetUrl, loadFailure, loadPart } from "../shell/on-demand.js";
import type { Pdf } from "./renderer.js";

/** After its preview has closed, a worker that has not cleaned up in this time is terminated. */
const CLOSING_MS = 5_000;

export interface PdfSource {
  readonly store: Store;
  readonly info: ObjectInfo;
  /** Default: the current version. */
  readonly versionId?: string | undefined;
}

interface State {
  readonly pdf?: Pdf;
  readonly error?: unknown;
  readonly lacksText?: boolean;
}

export function usePdf({ store, info: { key }, versionId }: PdfSource): State {
  const { onError } = useSession();
  const [state, setState] = useState<State>({});
  useEffect(() => {
    const closed = new AbortController();
    const { signal } = closed;
    const update = (change: State) => signal.aborted || setState((before) => ({ ...before, ...change }));
    const download = async () => {
      const response = await (versionId ? store.versions.get(key, versionId, { signal }) : store.get(key, { signal }));
      return response.arrayBuffer();
    };
    openPdf(download, { signal, onMissingText: () => update({ lacksText: true }) }).then(
      (pdf) => update({ pdf }),
      (error: unknown) => {
        onError(error);
        update({ error });
      },
    );
    return () => closed.abort();
  }, [store, key, versionId, onError]);
  return state;
}

/** Each document has a worker of its own, so that closing the preview also ends a file that takes forever to parse. */
async function openPdf(download: () => Promise<ArrayBuffer>, { signal, onMissingText }: { signal: AbortSignal; onMissingText(): void }): Promise<Pdf> {
  // pdf.js needs these two, and has no polyfills for them.
  if (!("withResolvers" in Promise && "transferToFixedLength" in ArrayBuffer.prototype)) {
    throw new Error("This browser is too old for the preview of a PDF. Download the file to open it.");
  }
  const [bytes, { Pdf }, worker] = await Promise.all([download(), loadPart("pdf"), startWorker(signal)]);
  const pdf = await Pdf.open(bytes, { worker, assetsUrl: assetUrl("./"), onMissingText });
  const close = () => void pdf.close().finally(() => worker.terminate());
  if (signal.aborted) close();
  signal.addEventListener("abort", close);
  return pdf;
}

/** Resolves on the worker's first message, which says that it is ready. */
function startWorker(signal: AbortSignal): Promise<Worker> {
  const url = assetUrl("pdf-worker.js");
  const worker = new Worker(url, { type: "module" });
  signal.addEventListener("abort", () => setTimeout(() => worker.terminate(), CLOSING_MS));
  return new Promise((resolve, reject) => {
    worker.addEventListener("message", () => resolve(worker), { once: true });
    worker.addEventListener("error", (event) => void loadFailure(url, event).then(reject), { once: true });
  });
}
