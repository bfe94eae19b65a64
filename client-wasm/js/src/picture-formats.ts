/** The formats that browsers show but nodes cannot resize. A node never falls back to the original, so the page asks for it. */

/**
 * Whether it is an AVIF or SVG or, with `animated`, of a format that may move. The key decides only without an image type: many
 * S3 clients store none.
 */
export function needsOriginal(key: string, contentType = "", animated = false): boolean {
  const [, format = ""] = /^image\/(\w*)/i.exec(contentType) ?? /\.(\w+)$/.exec(key) ?? [];
  return /^(avif|svg)$/i.test(format) || (animated && /^(gif|webp|apng)$/i.test(format));
}
