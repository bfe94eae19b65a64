/** Small generated PDFs. Each page has a heading, a tick in a font that PDF.js must fetch, and a blue box over its centre. */

/** The colour at the centre of each page, as red, green, blue and alpha. */
export const BOX_COLOUR = [0, 102, 204, 255];

interface PdfOptions {
  readonly pages: number;
  /** JavaScript that a viewer with scripting would run when it opens the file. */
  readonly script?: string;
  /** Declares encryption whose password is not the empty one. */
  readonly isEncrypted?: boolean;
}

export function pdfOf({ pages, script, isEncrypted }: PdfOptions): Buffer {
  const numbers = Array.from({ length: pages }, (_, index) => index + 1);
  // The catalog, the page tree and the fonts come first. Then each page has two objects.
  const objectOf = (page: number): number => 2 + 2 * page;
  const objects = [
    `<< /Type /Catalog /Pages 2 0 R ${script ? `/OpenAction << /S /JavaScript /JS (${script}) >>` : ""} >>`,
    `<< /Type /Pages /Count ${pages} /Kids [${numbers.map((page) => `${objectOf(page)} 0 R`).join(" ")}] >>`,
    "<< /F << /Type /Font /Subtype /Type1 /BaseFont /Helvetica >> /Z << /Type /Font /Subtype /Type1 /BaseFont /ZapfDingbats >> >>",
    ...numbers.flatMap((page) => {
      const content = `BT /F 28 Tf 72 740 Td (Quarterly report, page ${page}) Tj /Z 28 Tf (4) Tj ET 0 0.4 0.8 rg 72 360 451 320 re f`;
      return [
        `<< /Type /Page /Parent 2 0 R /MediaBox [0 0 595 842] /Resources << /Font 3 0 R >> /Contents ${objectOf(page) + 1} 0 R >>`,
        `<< /Length ${content.length} >>\nstream\n${content}\nendstream`,
      ];
    }),
  ];

  let text = "%PDF-1.4\n";
  let table = "0000000000 65535 f \n";
  for (const [index, object] of objects.entries()) {
    table += `${String(text.length).padStart(10, "0")} 00000 n \n`;
    text += `${index + 1} 0 obj\n${object}\nendobj\n`;
  }
  const hex = (bytes: number): string => `<${"5a".repeat(bytes)}>`;
  const encryption = isEncrypted ? `/Encrypt << /Filter /Standard /V 1 /R 2 /P -4 /O ${hex(32)} /U ${hex(32)} >> /ID [${hex(16)} ${hex(16)}]` : "";
  const size = objects.length + 1;
  return Buffer.from(`${text}xref\n0 ${size}\n${table}trailer\n<< /Size ${size} /Root 1 0 R ${encryption} >>\nstartxref\n${text.length}\n%%EOF\n`);
}
