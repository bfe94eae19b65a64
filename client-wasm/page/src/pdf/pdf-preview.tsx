/** A PDF, one page at a time. Its bytes never become a document, a frame or a blob URL, which would have the console's origin. */

import { useQuery } from "@tanstack/react-query";
import { ChevronLeft, ChevronRight, Maximize2 } from "lucide-react";
import { useCallback, useId, useState } from "react";
import { nameOf } from "../files/entry.js";
import { IconButton } from "../ui/controls.js";
import { InfoDialog } from "../ui/dialog.js";
import { formatBytes, formatNumber } from "../ui/format.js";
import { ErrorNotice, Loading } from "../ui/states.js";
import type { Pdf } from "./renderer.js";
import { type PdfSource, usePdf } from "./use-pdf.js";

/** The whole file is downloaded and held in memory. */
const PDF_BYTES_MAX = 32 << 20;
/** A page's longer side in CSS pixels. Small text would become ragged if the browser had to shrink the canvas much. */
const PANEL_PIXELS = 420;
const DIALOG_PIXELS = 1_300;
/** Bounds a canvas's memory on phones. */
const PIXEL_RATIO_MAX = 2;

export function PdfPreview(source: PdfSource) {
  if (source.info.size > PDF_BYTES_MAX) return <small>No preview of a PDF over {formatBytes(PDF_BYTES_MAX)}. Download it instead.</small>;
  return <Opening {...source} />;
}

function Opening(source: PdfSource) {
  const { pdf, error, lacksText } = usePdf(source);
  if (error) return <ErrorNotice error={error} />;
  if (pdf === undefined) return <Loading />;
  return (
    <div className="pdf">
      <Viewer pdf={pdf} name={nameOf(source.info)} />
      {lacksText && <small>Some text is missing, because this PDF does not include its font. Download it to see everything.</small>}
    </div>
  );
}

function Viewer({ pdf, name }: { pdf: Pdf; name: string }) {
  const [number, setNumber] = useState(1);
  const [isEnlarged, setEnlarged] = useState(false);
  const pager = <Pager number={number} pages={pdf.pages} onNumber={setNumber} />;
  return (
    <>
      <div className="row">
        {pager}
        <IconButton icon={Maximize2} label="Enlarge" onClick={() => setEnlarged(true)} />
      </div>
      <Page pdf={pdf} name={name} number={number} cssPixels={PANEL_PIXELS} />
      {isEnlarged && (
        <InfoDialog title={name} onClose={() => setEnlarged(false)}>
          {pager}
          <Page pdf={pdf} name={name} number={number} cssPixels={DIALOG_PIXELS} />
        </InfoDialog>
      )}
    </>
  );
}

/** The buttons wrap around instead of being disabled, which would take the keyboard focus away. */
function Pager({ number, pages, onNumber }: { number: number; pages: number; onNumber(number: number): void }) {
  return (
    <div className="row grow pager">
      {pages > 1 && <IconButton icon={ChevronLeft} label="Previous page" onClick={() => onNumber(number > 1 ? number - 1 : pages)} />}
      <span role="status">
        Page {formatNumber(number)} of {formatNumber(pages)}
      </span>
      {pages > 1 && <IconButton icon={ChevronRight} label="Next page" onClick={() => onNumber(number < pages ? number + 1 : 1)} />}
    </div>
  );
}

function Page({ pdf, name, number, cssPixels }: { pdf: Pdf; name: string; number: number; cssPixels: number }) {
  const pixels = cssPixels * Math.min(devicePixelRatio, PIXEL_RATIO_MAX);
  const { data: drawn, error } = useQuery({
    queryKey: ["pdf", useId(), number, pixels],
    queryFn: ({ signal }) => pdf.draw(number, { pixels, signal }),
    gcTime: 0,
    staleTime: Infinity,
  });
  // The visible canvas gets a copy of the finished page, so that it never shows a part of one.
  const copy = useCallback((canvas: HTMLCanvasElement | null) => drawn && canvas?.getContext("2d")?.drawImage(drawn, 0, 0), [drawn]);
  if (drawn === undefined) return error ? <ErrorNotice error={error} /> : <Loading />;
  return <canvas ref={copy} role="img" aria-label={`Page ${number} of ${name}`} width={drawn.width} height={drawn.height} />;
}
