/** The formats that browsers show but nodes cannot resize. A node never falls back to the original, so the page asks for it. */

/** Whether it is an AVIF or SVG. The key decides only without an image type: many S3 clients store none. */
export function needsOriginal(key: string, contentType = ""): boolean {
  return /^image\//i.test(contentType) ? /^image\/(avif|svg)\b/i.test(contentType) : /\.(avif|svg)$/i.test(key);
}
