/** A PDF as a column of canvases. This module and PDF.js are loaded on first use. */

import { ZoomIn, ZoomOut } from "lucide-react";
import type { PDFDocumentProxy, RenderTask } from "pdfjs-dist";
import { type RefObject, useEffect, useRef, useState } from "react";

import { IconButton, Spinner } from "../controls.js";
import { countText, errorText } from "../text.js";
import { type Content, NoPreview, useBytes } from "./content.js";
import { canShowPdfs, drawPage, openPdf, pdfErrorText } from "./pdf-document.js";

/** Each page is an element, and a small file can claim millions of them. */
const PAGES_MAX = 2_000;
const ZOOM_MAX = 3;
const ZOOM_STEP = 0.5;
/** Pages are assumed to be A4 until they are drawn. */
const A4_RATIO = 210 / 297;

export default function PdfPreview(content: Content) {
  if (canShowPdfs) return <Pdf {...content} />;
  return <NoPreview file={content.file}>This browser is too old for the preview of a PDF. Download the file to open it.</NoPreview>;
}

function Pdf(content: Content) {
  const { value: bytes, error: fetchError } = useBytes(content);
  const { pdf, error } = usePdf(bytes);
  const [zoom, setZoom] = useState(1);
  if (fetchError) return <NoPreview file={content.file}>{errorText(fetchError)}</NoPreview>;
  if (error) return <NoPreview file={content.file}>{pdfErrorText(error)}</NoPreview>;
  if (pdf === undefined) return <Spinner />;

  const numbers = Array.from({ length: Math.min(pdf.numPages, PAGES_MAX) }, (_, index) => index + 1);
  return (
    <>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: Safari scrolls by keyboard only what can have the focus. */}
      <section className="pages" aria-label="Pages" tabIndex={0}>
        {numbers.map((number) => <Page key={number} pdf={pdf} number={number} zoom={zoom} />)}
        {pdf.numPages > PAGES_MAX && <p>Only the first {countText(PAGES_MAX, "page")} are shown.</p>}
      </section>
      <div className="zoom row">
        <span>{countText(pdf.numPages, "page")}</span>
        <IconButton icon={ZoomOut} label="Zoom out" disabled={zoom <= 1} onClick={() => setZoom(zoom - ZOOM_STEP)} />
        <IconButton icon={ZoomIn} label="Zoom in" disabled={zoom >= ZOOM_MAX} onClick={() => setZoom(zoom + ZOOM_STEP)} />
      </div>
    </>
  );
}

function usePdf(bytes: ArrayBuffer | undefined): { pdf?: PDFDocumentProxy; error?: unknown } {
  const [state, setState] = useState<{ pdf?: PDFDocumentProxy; error?: unknown }>({});
  useEffect(() => {
    if (bytes === undefined) return;
    const task = openPdf(bytes);
    task.promise.then(
      (pdf) => task.destroyed || setState({ pdf }),
      (error: unknown) => task.destroyed || setState({ error }),
    );
    return () => {
      setState({});
      void task.destroy();
    };
  }, [bytes]);
  return state;
}

/** A page has a canvas only while it is near the visible ones, so a long document needs little memory. */
function Page({ pdf, number, zoom }: { pdf: PDFDocumentProxy; number: number; zoom: number }) {
  const frame = useRef<HTMLDivElement>(null);
  const isNear = useIsNear(frame);
  const [ratio, setRatio] = useState(A4_RATIO);
  const [error, setError] = useState<unknown>();

  // biome-ignore lint/correctness/useExhaustiveDependencies: `zoom` changes the frame's width.
  useEffect(() => {
    const element = frame.current;
    if (!isNear || element === null) return;
    const canvas = document.createElement("canvas");
    let task: RenderTask | undefined;
    let isCancelled = false;

    async function draw(into: HTMLElement): Promise<void> {
      const page = await pdf.getPage(number);
      if (isCancelled) return;
      task = drawPage(page, canvas, into.clientWidth * devicePixelRatio);
      setRatio(canvas.width / canvas.height);
      await task.promise;
      page.cleanup();
      if (!isCancelled) into.append(canvas);
    }

    draw(element).catch((cause: unknown) => isCancelled || setError(cause));
    return () => {
      isCancelled = true;
      task?.cancel();
      canvas.remove();
      // Safari frees a canvas's memory late, unless it is emptied.
      canvas.width = 0;
    };
  }, [pdf, number, zoom, isNear]);

  const style = { aspectRatio: ratio, width: `calc(${zoom} * min(100%, 50rem))` };
  if (error) return <p className="page" role="alert" style={style}>Page {number} is damaged: {errorText(error)}</p>;
  return <div ref={frame} className="page" role="img" aria-label={`Page ${number}`} style={style} />;
}

/** Whether the element is within one screen of the visible part of its scrolling parent. */
function useIsNear(ref: RefObject<HTMLElement | null>): boolean {
  const [isNear, setNear] = useState(false);
  useEffect(() => {
    if (ref.current === null) return;
    const options = { root: ref.current.parentElement, rootMargin: "100% 0px" };
    const observer = new IntersectionObserver((changes) => setNear(changes.at(-1)?.isIntersecting ?? false), options);
    observer.observe(ref.current);
    return () => observer.disconnect();
  }, [ref]);
  return isNear;
}
