/** Turns the nodes' counters into rates and latency quantiles. Nodes keep no history, so it starts with the view. */

import { type Admin, type FullStatus, histogramQuantile, type Sample } from "holdfast/admin";
import { ENDPOINT } from "../session/address.js";

export const INTERVAL_MS = 2_000;
/** A load balancer may skip a node for some rounds, during which its last rates count. */
const STALE_MS = 4 * INTERVAL_MS;
const HISTORY_MS = 300_000;
/** The console's own polling, and streams that stay open, would distort the charts. */
const IGNORED_METHODS = /^(other-|Cluster\/|Access\/|Usage\/)|unknown|watch/i;

/** Rates are per second. A value is undefined where nothing was measured. */
export type Point = { readonly unixMs: number } & Partial<Record<Measure, number | undefined>>;
export type Measure = "requests" | "bytesIn" | "bytesOut" | "p50Seconds" | "p99Seconds";

interface Scrape {
  readonly ms: number;
  /** Since the scrape before. Empty for the first, and after the counters were reset. */
  readonly rates: Sample[];
  readonly counters: ReadonlyMap<string, Sample>;
}

export class Traffic {
  readonly #admin: Admin;
  /** By node id. */
  readonly #latest = new Map<string, Scrape>();
  /** More than one suggests that the page's endpoint is a load balancer. */
  readonly #answeringNodes = new Set<string>();
  #points: Point[] = [];

  constructor(admin: Admin) {
    this.#admin = admin;
  }

  async sample({ nodeId, nodes }: FullStatus): Promise<{ points: Point[]; reached: number }> {
    this.#answeringNodes.add(nodeId);
    const up = nodes.filter((node) => node.reachable || node.id === nodeId);
    const isShared = (url: string) => nodes.filter((node) => node.registered && node.url === url).length > 1;
    const direct = await Promise.all(up.map(({ id, url }) => this.#scrape(url, isShared(url) ? undefined : id)));
    const behindEndpoint = this.#answeringNodes.size === 1 ? nodeId : undefined;
    await Promise.all(direct.filter((isRead) => !isRead).map(() => this.#scrape(ENDPOINT, behindEndpoint)));
    const fresh = up
      .flatMap(({ id }) => this.#latest.get(id) ?? [])
      .filter(({ ms }) => performance.now() - ms < STALE_MS);
    const rates = fresh.flatMap((scrape) => scrape.rates);
    const unixMs = Date.now();
    this.#points = [...this.#points.filter((point) => point.unixMs > unixMs - HISTORY_MS), pointOf(unixMs, rates)];
    return { points: this.#points, reached: fresh.length };
  }

  /** Whether it read a known node. `presumedId` is for nodes whose metrics do not name them. */
  async #scrape(url: string, presumedId: string | undefined): Promise<boolean> {
    const samples = await this.#admin.metrics(url, { timeout: INTERVAL_MS }).catch(() => []);
    const named = samples.filter(({ name }) => name === "holdfast_node_info").map(({ labels }) => labels);
    // A process with several disks reports a node for each, told apart by the label `node`.
    for (const { id, node } of named.length > 0 ? named : [{ id: presumedId, node: undefined }]) {
      if (samples.length === 0 || id === undefined) return false;
      const own = samples.filter(({ labels }) => node === undefined || labels.node === node);
      const before = this.#latest.get(id);
      // A node can be read twice in one round.
      if (before === undefined || performance.now() - before.ms > INTERVAL_MS / 2) this.#latest.set(id, scrapeOf(own, before));
    }
    return true;
  }
}

function scrapeOf(samples: Sample[], before: Scrape | undefined): Scrape {
  const ms = performance.now();
  const wanted = samples.filter(
    ({ name, labels }) => /_(total|bucket)$/.test(name) && !IGNORED_METHODS.test(labels.method ?? ""),
  );
  const counters = new Map(wanted.map((sample) => [sample.name + JSON.stringify(sample.labels), sample]));
  if (before === undefined) return { ms, counters, rates: [] };
  const seconds = (ms - before.ms) / 1_000;
  const rates = [...counters].map(([id, sample]) => ({
    ...sample,
    value: (sample.value - (before.counters.get(id)?.value ?? 0)) / seconds,
  }));
  return { ms, counters, rates: rates.some(({ value }) => value < 0) ? [] : rates };
}

function pointOf(unixMs: number, rates: Sample[]): Point {
  if (rates.length === 0) return { unixMs };
  const named = (name: string) => rates.filter((rate) => rate.name === `holdfast_${name}`);
  const sum = (name: string) => named(name).reduce((total, { value }) => total + value, 0);
  return {
    unixMs,
    requests: sum("requests_total"),
    bytesIn: sum("object_bytes_in_total"),
    bytesOut: sum("object_bytes_out_total"),
    p50Seconds: histogramQuantile(0.5, named("request_seconds_bucket")),
    p99Seconds: histogramQuantile(0.99, named("request_seconds_bucket")),
  };
}
