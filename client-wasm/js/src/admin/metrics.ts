/** Reads the OpenMetrics text that nodes serve. */

export interface Sample {
  /** With its suffix, such as `holdfast_requests_total`. */
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

const SAMPLE = /^([a-zA-Z_:][\w:]*)(?:\{(.*)\})? (\S+)/gm;
const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/g;

/** Skips comments and lines that are not samples. */
export function parseMetrics(text: string): Sample[] {
  return Array.from(text.matchAll(SAMPLE), ([, name = "", labels = "", value = ""]) => ({
    name,
    labels: Object.fromEntries(
      Array.from(labels.matchAll(LABEL), ([, label = "", quoted = ""]) => [label, unescaped(quoted)]),
    ),
    value: numberOf(value),
  }));
}

/** Like Prometheus's `histogram_quantile`, over `_bucket` samples summed by `le`. Undefined without observations. */
export function histogramQuantile(quantile: number, buckets: readonly Sample[]): number | undefined {
  const counts = new Map<number, number>();
  for (const { labels, value } of buckets) {
    const bound = numberOf(labels.le ?? "+Inf");
    counts.set(bound, (counts.get(bound) ?? 0) + value);
  }
  const rank = quantile * (counts.get(Infinity) ?? 0);
  let [lower, below] = [0, 0];
  for (const [upper, count] of [...counts].sort(([a], [b]) => a - b)) {
    if (count > 0 && count >= rank)
      return upper === Infinity ? lower : lower + ((upper - lower) * (rank - below)) / (count - below);
    [lower, below] = [upper, count];
  }
  return undefined;
}

function unescaped(text: string): string {
  return text.replace(/\\(.)/g, (_, character: string) => (character === "n" ? "\n" : character));
}

function numberOf(text: string): number {
  return Number(text.replace(/Inf$/, "Infinity"));
}
