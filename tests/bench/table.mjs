// Prints figures as Markdown tables, a row at a time, so that a long run shows its results as they come.

import { median, quantile } from "./statistics.mjs";

export class Tables {
  #caption;
  #write;
  #header;

  /** `caption` is printed above each table, and `write` takes a line. */
  constructor({ caption, write = console.log } = {}) {
    this.#caption = caption;
    this.#write = write;
  }

  /** `cells` maps each column's title to its text. A row with other columns than the last one starts a new table. */
  printRow(cells) {
    const titles = Object.keys(cells);
    if (line(titles) !== this.#header) {
      this.#header = line(titles);
      if (this.#caption) this.#write(`\n${this.#caption}`);
      this.#write(`\n${this.#header}\n${"|---".repeat(titles.length)}|`);
    }
    this.#write(line(Object.values(cells)));
  }
}

/** The median, followed by the quartiles. */
export function formatSamples(values, format = formatFigure) {
  return `${format(median(values))} (${format(quantile(values, 0.25))} to ${format(quantile(values, 0.75))})`;
}

/** Three significant digits, but every digit before the point. */
export function formatFigure(value) {
  return value.toLocaleString("en-US", Math.abs(value) < 100 ? { maximumSignificantDigits: 3 } : { maximumFractionDigits: 0 });
}

/** A ratio to a side that measured zero is not a number. */
export const formatRatio = (ratio) => (Number.isFinite(ratio) ? ratio.toFixed(2) : "n/a");

const line = (cells) => `|${cells.map((cell) => (cell === "" ? " " : ` ${cell} `)).join("|")}|`;
