/** Numbers and errors as text for the page. */

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function sizeText(bytes: number): string {
  const power = Math.min(Math.floor(Math.log2(bytes || 1) / 10), UNITS.length - 1);
  const amount = (bytes / 1024 ** power).toLocaleString(undefined, { maximumFractionDigits: 1 });
  return `${amount} ${UNITS[power]}`;
}

export function errorText(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
