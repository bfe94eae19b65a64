// Small PDFs, written out here so that their content is known.

export const RED = [255, 0, 0];
export const BLUE = [0, 0, 255];

const HELVETICA = "<< /Type /Font /Subtype /Type1 /BaseFont /Helvetica >>";
/** A standard font that browsers lack, so the console brings it. */
export const SYMBOL_FONT = "<< /Type /Font /Subtype /Type1 /BaseFont /Symbol >>";
/** A Japanese font that is not embedded, with one of Adobe's character maps. */
export const NAMED_JAPANESE_FONT = `<< /Type /Font /Subtype /Type0 /BaseFont /HeiseiMin-W3 /Encoding /UniJIS-UCS2-H /DescendantFonts [<< /Type /Font
/Subtype /CIDFontType0 /BaseFont /HeiseiMin-W3 /CIDSystemInfo << /Registry (Adobe) /Ordering (Japan1) /Supplement 2 >>
/FontDescriptor << /Type /FontDescriptor /FontName /HeiseiMin-W3 /Flags 6 >> >>] >>`;
/** For the trailer. The empty password does not match these hashes, so a reader has to ask for one. */
export const ENCRYPTION = `/Encrypt << /Filter /Standard /V 1 /R 2 /P -4 /O <${"ab".repeat(32)}> /U <${"cd".repeat(32)}> >> /ID [<01> <01>]`;

/** A page for each colour, which fills its middle. The document asks to run a script when it is opened.
 * @param {number[][]} colours @param {{ font?: string, trailer?: string }} options */
export function pdfOf(colours, { font = HELVETICA, trailer = "" } = {}) {
  const pages = colours.flatMap((colour, at) => {
    const content = `BT /F 32 Tf 72 740 Td (Quarterly report, part ${at + 1}) Tj ET ${colour.map((each) => each / 255).join(" ")} rg 72 200 451 480 re f`;
    return [
      `<< /Type /Page /Parent 2 0 R /MediaBox [0 0 595 842] /Resources << /Font << /F 3 0 R >> >> /Contents ${5 + 2 * at} 0 R >>`,
      `<< /Length ${content.length} >>\nstream\n${content}\nendstream`,
    ];
  });
  const objects = [
    "<< /Type /Catalog /Pages 2 0 R /OpenAction << /S /JavaScript /JS (app.alert\\('ran'\\)) >> >>",
    `<< /Type /Pages /Count ${colours.length} /Kids [${colours.map((_, at) => `${4 + 2 * at} 0 R`).join(" ")}] >>`,
    font,
    ...pages,
  ];
  let body = "%PDF-1.4\n";
  let table = `xref\n0 ${objects.length + 1}\n0000000000 65535 f \n`;
  for (const [at, object] of objects.entries()) {
    table += `${String(body.length).padStart(10, "0")} 00000 n \n`;
    body += `${at + 1} 0 obj\n${object}\nendobj\n`;
  }
  return `${body}${table}trailer\n<< /Size ${objects.length + 1} /Root 1 0 R ${trailer} >>\nstartxref\n${body.length}\n%%EOF\n`;
}

/** The colour in the middle of a drawn page. @param {import("playwright-core").Locator} scope @param {string} name */
export function colourOf(scope, name) {
  return scope.getByRole("img", { name, exact: true }).evaluate((/** @type {HTMLCanvasElement} */ canvas) => {
    const pixel = canvas.getContext("2d")?.getImageData(canvas.width / 2, canvas.height / 2, 1, 1);
    return Array.from(pixel?.data.slice(0, 3) ?? []);
  });
}
