/** One signer for all components that show pictures of one prefix. */

import type { StoreError } from "../errors.js";
import type { BaseStore } from "../store.js";
import type { Signer } from "../url-types.js";
import { retryLater } from "./retry.js";
import { endWith, SharedSource } from "./source.js";
import type { SignerState, UseSignerOptions } from "./types.js";

export const NO_SIGNER: SignerState = { signer: undefined, error: undefined };

/** Keeps its signer without subscribers too, so a remount makes no call. */
export class SignerSource extends SharedSource<SignerState> {
  readonly #create: (signal: AbortSignal) => Promise<Signer>;
  #signer: Signer | undefined;

  constructor(store: BaseStore, prefix: string, options: UseSignerOptions) {
    super(NO_SIGNER);
    this.#create = (signal) => store.signer(prefix, { ...options, signal });
  }

  /** An idle signer is not renewed, so it may have expired. */
  override getSnapshot(): SignerState {
    return this.isIdle ? NO_SIGNER : super.getSnapshot();
  }

  protected start(signal: AbortSignal): void {
    if (this.#signer !== undefined && this.#signer.expires.getTime() > Date.now()) {
      this.#follow(this.#signer, signal);
    } else {
      this.publish(NO_SIGNER);
      this.#fetch(signal, 0);
    }
  }

  #fetch(signal: AbortSignal, failures: number): void {
    this.#create(signal).then((signer) => {
      this.#signer = signer;
      if (!signal.aborted) {
        this.#follow(signer, signal);
      }
    }, (error: StoreError) => {
      if (!signal.aborted) {
        this.publish({ signer: undefined, error });
        retryLater(error, failures, signal, () => this.#fetch(signal, failures + 1));
      }
    });
  }

  #follow(signer: Signer, signal: AbortSignal): void {
    // A new identity tells `memo` and `useMemo` that the URLs have changed.
    const publish = (): void => this.publish({ signer: Object.create(signer), error: undefined });
    endWith(signal, signer.subscribe(publish));
    publish();
  }
}
