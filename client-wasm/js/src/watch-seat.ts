/**
 * Rations a browser's six HTTP/1.1 connections per address among the watch streams of all tabs. A stream with a seat stays
 * open; one without lists, closes and comes back later. Tabs share only the names of Web Locks, never data or tokens.
 */

import { hasFewConnections } from "./http-version.js";

/** Two connections remain for calls and for streams without a seat. Hidden tabs cannot take all seats. */
const [SEATS, HIDDEN_SEATS] = [[0, 1, 2, 3], [2, 3]];
/** The shortest pauses between listings. */
const [REST_MS, HIDDEN_REST_MS] = [2_000, 10_000];
/** A long listing lengthens the pause, so that the stream is open for about a tenth of the time. */
const [REST_FACTOR, REST_MS_MAX] = [10, 60_000];

/** One per stream. It keeps its seat across requests to one address. */
export class WatchSeat {
  #held: { readonly name: string; readonly release: () => void } | undefined;
  /** Claims run one after the other. */
  #latest = Promise.resolve(true);

  /** Whether a stream to `url` may stay open. Ask again when the page's visibility changes. Never rejects. */
  claim(url: string): Promise<boolean> {
    // Only secure contexts have Web Locks.
    this.#latest = this.#latest.then(() => this.#claim(url)).catch(() => !isHidden());
    return this.#latest;
  }

  /** Also gives up what an earlier claim is about to get. */
  leave(): void {
    this.#latest = this.#latest.finally(() => this.#release());
  }

  async #claim(url: string): Promise<boolean> {
    const seats = hasFewConnections(url) ? (isHidden() ? HIDDEN_SEATS : SEATS) : [];
    const names = seats.map((seat) => `holdfast watch ${new URL(url).origin} ${seat}`);
    if (names.includes(this.#held?.name ?? "")) {
      return true;
    }
    this.#release();
    for (const name of names) {
      if (await this.#take(name)) {
        return true;
      }
    }
    return names.length === 0;
  }

  #take(name: string): Promise<boolean> {
    return new Promise((resolve, reject) => {
      navigator.locks.request(name, { ifAvailable: true }, (lock) => {
        resolve(lock !== null);
        return lock && new Promise<void>((release) => {
          this.#held = { name, release };
        });
      }).catch(reject);
    });
  }

  #release(): void {
    this.#held?.release();
    this.#held = undefined;
  }
}

/** False outside pages. */
export function isHidden(): boolean {
  return globalThis.document?.visibilityState === "hidden";
}

/** The pause of a stream without a seat, after a listing that took `tookMs`. */
export function restMs(tookMs: number): number {
  return Math.min(Math.max(isHidden() ? HIDDEN_REST_MS : REST_MS, REST_FACTOR * tookMs), REST_MS_MAX);
}
