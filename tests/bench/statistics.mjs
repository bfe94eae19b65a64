// Summaries of samples. Each function takes them in the order of their rounds.

const sorted = (values) => values.toSorted((a, b) => a - b);

/** The sample that `share` of all samples precede. A share of 1 gives the largest. */
export const quantile = (values, share) => sorted(values)[Math.min(Math.floor(share * values.length), values.length - 1)];

export const mean = (values) => values.reduce((sum, value) => sum + value, 0) / values.length;

/** The middle sample, or the mean of the middle two. */
export const median = (values) => mean(sorted(values).slice((values.length - 1) >> 1, (values.length >> 1) + 1));

/** One ratio for each round, so that noise which slows both sides of a round cancels out. */
export const pairedRatios = (numerators, denominators) => numerators.map((value, round) => value / denominators[round]);

/** Turns samples with several figures, `[{ a, b }, …]`, into `{ a: […], b: […] }`. A `statistic` reduces each list to one value. */
export function byFigure(samples, statistic = (values) => values) {
  return Object.fromEntries(Object.keys(samples[0]).map((name) => [name, statistic(samples.map((sample) => sample[name]))]));
}
