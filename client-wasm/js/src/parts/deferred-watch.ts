/** A watch whose code is not loaded yet. It loads it for the first subscriber or iterator, and then forwards every call. */

import { Caller } from "../caller.js";
import { endedBy } from "../ended-by.js";
import type { StoreError } from "../errors.js";
import { limitsOf, throwIfEnded } from "../limits.js";
import type { Watch, WatchSnapshot, WatchUpdate } from "../watch-types.js";
import type { PartLoader } from "./loader.js";

const LOADING: WatchSnapshot = { status: "loading", objects: [], prefixes: [], error: undefined };

/** `open` gives the real watch, or undefined while its part is not loaded. */
export function deferredWatch(parts: PartLoader, closed: AbortSignal, signal: AbortSignal | undefined, open: () => Watch | undefined): Watch {
  let opened: Watch | undefined;
  /** What is shown until the real watch has news. */
  let waiting = LOADING;
  const real = (): Watch | undefined => {
    opened ??= open();
    return opened;
  };
  /** Like a stream, it retries until it is stopped or its store is closed. */
  const loaded = (stop: AbortController, onFailure?: (error: StoreError) => void): Promise<Watch> =>
    endedBy(stop, [signal], async () => {
      const limits = limitsOf(undefined, { signal: stop.signal, caller: new Caller(undefined, closed) });
      for (;;) {
        throwIfEnded(limits);
        await parts.load("watch", limits, onFailure).catch(() => undefined);
        const watch = real();
        if (watch !== undefined) {
          return watch;
        }
      }
    });
  return {
    subscribe(listener) {
      let unsubscribe = real()?.subscribe(listener);
      if (unsubscribe !== undefined) {
        return unsubscribe;
      }
      const stop = new AbortController();
      const show = (status: WatchSnapshot["status"], error: StoreError): void => {
        if (waiting.error?.code !== error.code) {
          waiting = { ...LOADING, status, error };
        }
        queueMicrotask(() => stop.signal.aborted || listener());
      };
      loaded(stop, (error) => show("loading", error)).then((watch) => {
        unsubscribe = stop.signal.aborted ? undefined : watch.subscribe(listener);
      }, (error: StoreError) => stop.signal.aborted || show("error", error));
      return () => {
        stop.abort();
        unsubscribe?.();
      };
    },
    getSnapshot() {
      const watch = real();
      const snapshot = watch?.getSnapshot();
      return snapshot === undefined || snapshot === watch?.getServerSnapshot() ? waiting : snapshot;
    },
    getServerSnapshot: () => LOADING,
    [Symbol.asyncIterator]() {
      const stop = new AbortController();
      let iterator = real()?.[Symbol.asyncIterator]();
      let hasReturned = false;
      const done: IteratorResult<WatchUpdate> = { done: true, value: undefined };
      return iterator ?? {
        async next() {
          const watch = real() ?? await loaded(stop).catch((error: unknown) => (hasReturned ? undefined : Promise.reject(error)));
          if (hasReturned || watch === undefined) {
            return done;
          }
          iterator ??= watch[Symbol.asyncIterator]();
          return iterator.next();
        },
        async return() {
          hasReturned = true;
          stop.abort();
          return await iterator?.return?.() ?? done;
        },
      };
    },
  };
}
