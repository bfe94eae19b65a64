/** `useUsage`: asks again whenever the objects under the prefix change, or an upload there ends. */

import { useCallback } from "react";

import type { PrefixUsage } from "../access-types.js";
import type { StoreError } from "../errors.js";
import type { BaseStore } from "../store.js";
import { UNLISTED } from "../watch-types.js";
import { retryLater } from "./retry.js";
import { endWith, SharedSource } from "./source.js";
import type { UsageState, UseUsageOptions } from "./types.js";
import type { UploadList } from "./upload-list.js";
import { useSource } from "./use-source.js";
import type { UserData } from "./user-data.js";

/** A call asks every node, so a burst of changes gives two calls a second. */
const REFRESH_INTERVAL_MS = 500;
const LOADING: UsageState = { usage: undefined, error: undefined, refresh: () => Promise.resolve() };

/** What is stored under `prefix`, and the limits on the user's writes there. */
export function useUsage(store: BaseStore, prefix = "", { watch = true }: UseUsageOptions = {}): UsageState {
  const open = useCallback(
    (data: UserData) => data.shared(JSON.stringify(["usage", prefix, watch]), () => new UsageSource(store, prefix, watch, data.uploads)),
    [store, prefix, watch],
  );
  return useSource(store, LOADING, open);
}

class UsageSource extends SharedSource<UsageState> {
  readonly #store: BaseStore;
  readonly #prefix: string;
  readonly #isWatching: boolean;
  readonly #uploads: UploadList;
  #signal = AbortSignal.abort();
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** Numbers of calls: an answer is ignored if a later call's has come. */
  #asked = 0;
  #answered = 0;

  constructor(store: BaseStore, prefix: string, isWatching: boolean, uploads: UploadList) {
    super(LOADING);
    this.#store = store;
    this.#prefix = prefix;
    this.#isWatching = isWatching;
    this.#uploads = uploads;
  }

  protected start(signal: AbortSignal): void {
    this.#signal = signal;
    endWith(signal, () => {
      clearTimeout(this.#timer);
      this.#timer = undefined;
    });
    endWith(signal, this.#uploads.onEnded((key) => key.startsWith(this.#prefix) && this.#refreshSoon()));
    if (this.#isWatching) {
      const options = { signal, [UNLISTED]: true };
      const watch = this.#store.watch(this.#prefix, options);
      watch.subscribe(() => ["live", "error"].includes(watch.getSnapshot().status) && this.#refreshSoon());
    }
    this.publish({ usage: this.getSnapshot().usage, error: undefined, refresh: this.#refresh });
    void this.#refresh();
  }

  readonly #refresh = (): Promise<void> => this.#ask(0);

  #refreshSoon(): void {
    this.#timer ??= setTimeout(async () => {
      this.#timer = undefined;
      await this.#refresh();
    }, REFRESH_INTERVAL_MS);
  }

  async #ask(failures: number): Promise<void> {
    const [signal, number] = [this.#signal, ++this.#asked];
    const settle = (usage: PrefixUsage | undefined, error: StoreError | undefined): void => {
      if (!signal.aborted && number > this.#answered) {
        this.#answered = number;
        this.publish({ usage, error, refresh: this.#refresh });
      }
    };
    try {
      settle(await this.#store.usage(this.#prefix, { signal }), undefined);
    } catch (cause) {
      const error = cause as StoreError;
      settle(this.getSnapshot().usage, error);
      retryLater(error, failures, signal, () => number === this.#asked && this.#ask(failures + 1));
    }
  }
}
