/** Chooses the node that serves a watch stream. */

import type { Client } from "./client.js";
import { now, sleep, within } from "./limits.js";
import { Refusal } from "./refusal.js";
import { NoReplyError } from "./transport.js";
import { SILENCE_MS_MAX } from "./watch-call.js";

/** The head start of one probe over the next, as in Happy Eyeballs (RFC 8305). */
const STAGGER_MS = 250;
/** By then all are probed: advertised addresses may all be private. */
const STAGGER_MS_MAX = 2_000;

/** Keeps a node until it fails. Then prefers nodes that have not failed, at random, so that relisting spreads out. */
export class WatchNodes {
  readonly #client: Client;
  readonly #failedAt = new Map<string, number>();
  #chosen: string | undefined;

  constructor(client: Client) {
    this.#client = client;
  }

  async choose(signal: AbortSignal): Promise<string> {
    if (this.#chosen === undefined) {
      const ranked = this.#urls().map((url) => ({ url, rank: this.#failedAt.get(url) ?? -Math.random() }));
      const urls = ranked.sort((a, b) => a.rank - b.rank).map(({ url }) => url);
      this.#chosen = urls.length > 1 ? await this.#firstToRespond(urls, signal) : urls[0] ?? "";
    }
    return this.#chosen;
  }

  onFailed(): void {
    this.#failedAt.set(this.#chosen ?? "", now());
    this.#chosen = undefined;
  }

  /** Advertised addresses serve only for failover: trying private ones would delay the first listing. */
  #urls(): string[] {
    const { handle: { endpoints, endpointsOnly }, discovery } = this.#client;
    return [...new Set([...endpoints, ...(endpointsOnly || this.#failedAt.size === 0 ? [] : discovery.advertised)])];
  }

  /** Races probes, since an address that drops packets would otherwise cost the whole silence timeout. */
  #firstToRespond(urls: readonly string[], outer: AbortSignal): Promise<string> {
    const controller = new AbortController();
    const { signal } = controller;
    const probes = urls.map(async (url, at) => {
      if (at > 0) {
        await sleep(Math.min(at * STAGGER_MS, STAGGER_MS_MAX), signal);
      }
      await this.#client.discovery.probe(url, signal).catch((error: unknown) => error instanceof Refusal || Promise.reject(error));
      return url;
    });
    return within(now() + SILENCE_MS_MAX, [outer], Promise.any(probes), () => new NoReplyError("no response", true))
      .finally(() => controller.abort());
  }
}
