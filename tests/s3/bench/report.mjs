// The tables of the S3 benchmark. A sample is one that `holdfast-bench s3 --json` prints, and its target names its side.

import { median, pairedRatios } from "../../bench/statistics.mjs";
import { formatFigure, formatRatio, formatSamples } from "../../bench/table.mjs";

export const HOLDFAST_STORES = ["s3", "native"];
export const baselineOf = (store) => `${store}-baseline`;

/** A figure is marked if it is worse than the baseline's by more than this share. */
const WORSE_SHARE_MAX = 0.1;
const WORSE_MARK = "**worse**";
const FIGURES = [
  { title: "Per second", field: "per_second", isRate: true },
  { title: "Server CPU, µs per request or MiB", field: "cpu_us", isRate: false },
  // The bytes written during gets belong to background work. For small puts the kernel counts a whole folio at each sync, which
  // is several times what reaches the device.
  { title: "KiB written per request or MiB, by all replicas", field: "written_kib", isRate: false, skips: /^(get-|put-1k$)/ },
];

/** Prints a table for each figure, with a row for each workload. Stores that were loaded `together` have no comparable rates. */
export function printReport(bench, samples, { stores, hasBaseline, together }) {
  const units = new Map(samples.map(({ workload, unit }) => [workload, unit]));
  for (const { title, field, isRate, skips } of FIGURES.filter((figure) => !(together && figure.isRate))) {
    for (const [workload, unit] of units) {
      if (skips?.test(workload)) continue;
      const valuesOf = (target) => samples.filter((it) => it.target === target && it.workload === workload).map((it) => it[field]);
      const cells = (hasBaseline ? cellsAgainstBaseline : cellsAgainstPeers)(stores, { valuesOf, isRate });
      bench.printRow({ [title]: `${workload}, ${unit}`, ...Object.fromEntries(cells) });
    }
  }
}

function cellsAgainstBaseline(stores, { valuesOf, isRate }) {
  return stores.flatMap((store) => {
    const own = valuesOf(store);
    const baseline = valuesOf(baselineOf(store));
    const ratios = pairedRatios(own, baseline);
    const isWorse = isRate ? median(ratios) < 1 - WORSE_SHARE_MAX : median(ratios) > 1 + WORSE_SHARE_MAX;
    const cells = [
      [store, formatFigure(median(own))],
      [`${store}, baseline`, formatFigure(median(baseline))],
      [`${store} ÷ baseline`, formatSamples(ratios, formatRatio) + (isWorse ? ` ${WORSE_MARK}` : "")],
    ];
    // The /o/ routes have no multipart upload.
    return own.length > 0 ? cells : cells.map(([title]) => [title, ""]);
  });
}

/** Each store runs alone, minutes apart from the others, so the ratio is that of the medians. */
function cellsAgainstPeers(stores, { valuesOf, isRate }) {
  const medianOf = (store) => median(valuesOf(store));
  const cellOf = (store, format) => (valuesOf(store).length > 0 ? format() : "");
  const figures = stores.map((store) => [store, cellOf(store, () => formatSamples(valuesOf(store)))]);
  const peers = stores.filter((store) => !HOLDFAST_STORES.includes(store)).toSorted((a, b) => medianOf(a) - medianOf(b));
  if (peers.length === 0) return figures;
  const best = isRate ? peers.at(-1) : peers[0];
  const ratioOf = (store) => [`${store} ÷ best peer`, cellOf(store, () => formatRatio(medianOf(store) / medianOf(best)))];
  return [...figures, ["Best peer", best], ...stores.filter((store) => HOLDFAST_STORES.includes(store)).map(ratioOf)];
}
