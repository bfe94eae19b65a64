/** One upload of `useUploads` through all its tries, as a series of immutable items. */

import type { StoreError } from "../errors.js";
import { isBlob, isFile } from "../realm.js";
import type { BaseStore } from "../store.js";
import type { ObjectInfo, PutOptions, Upload } from "../types.js";
import type { UploadBody, UploadItem } from "./types.js";

/** Why an item has changed: by the application's call, as bytes leave, or because a try has ended. */
export type Change = "command" | "progress" | "end";

export interface TransferRequest {
  readonly store: BaseStore;
  readonly key: string;
  readonly body: UploadBody;
  readonly options: PutOptions;
  /** Resolves once the session knows its current user. */
  readonly identify: () => Promise<unknown>;
}

let transfers = 0;

export class Transfer {
  item: UploadItem;
  onChange: (change: Change) => void = () => undefined;
  /** Undefined once there can be no further try, so that the body is freed. */
  #request: TransferRequest | undefined;
  /** The try under way. */
  #put: Upload | undefined;
  /** A cancelled try frees its chunks, which the next must not begin to use. */
  #ended: Promise<unknown> = Promise.resolve();
  #tries = 0;

  constructor(request: TransferRequest) {
    const { key, body } = request;
    this.#request = request;
    this.item = {
      id: `upload-${++transfers}`,
      key,
      file: isFile(body) ? body : undefined,
      state: "uploading",
      loaded: 0,
      total: sizeOf(body),
      error: undefined,
      info: undefined,
      pause: () => this.#pause(),
      resume: () => this.#resume(),
      cancel: () => this.#cancel(),
      retry: () => void this.#retry(),
    };
  }

  get isActive(): boolean {
    return this.item.state === "uploading" || this.item.state === "paused";
  }

  /** Begins a try. */
  start({ store, key, body, options }: TransferRequest): Promise<ObjectInfo> {
    const put = store.put(key, body, {
      ...options,
      onProgress: (progress) => {
        if (this.#put === put && progress.loaded !== this.item.loaded) {
          this.#change("progress", progress);
        }
        options.onProgress?.(progress);
      },
    });
    const end = (result: Partial<UploadItem>): void => {
      const isCurrent = this.#put === put;
      this.#put = isCurrent ? undefined : this.#put;
      this.#change("end", isCurrent ? result : {});
    };
    this.#put = put;
    this.#ended = put.then(
      (info) => {
        this.#request = this.#put === put ? undefined : this.#request;
        end({ state: "done", info, loaded: info.size, total: info.size });
      },
      (error: StoreError) => end(options.signal?.aborted === true ? { state: "cancelled" } : { state: "error", error }),
    );
    return put;
  }

  /** Its user has left. A try under way fails by itself, and leaves a file's chunks for that user to resume. */
  abandon(): void {
    this.#request = undefined;
    this.#put?.resume();
  }

  #pause(): void {
    if (this.item.state === "uploading") {
      this.#put?.pause();
      this.#change("command", { state: "paused" });
    }
  }

  #resume(): void {
    if (this.item.state === "paused") {
      this.#put?.resume();
      this.#change("command", { state: "uploading" });
    }
  }

  #cancel(): void {
    if (this.isActive) {
      this.#put?.abort();
      this.#put = undefined;
      this.#change("command", { state: "cancelled" });
    }
  }

  async #retry(): Promise<void> {
    if (this.isActive || this.#request === undefined) {
      return;
    }
    const number = ++this.#tries;
    this.#change("command", { state: "uploading", loaded: 0, error: undefined });
    await this.#ended;
    // One user's file must not be sent with the next user's token.
    await this.#request?.identify();
    if (this.#request !== undefined && this.isActive && number === this.#tries) {
      void this.start(this.#request);
      if (this.item.state === "paused") {
        this.#put?.pause();
      }
    }
  }

  #change(change: Change, fields: Partial<UploadItem>): void {
    this.item = { ...this.item, ...fields };
    this.onChange(change);
  }
}

function sizeOf(body: UploadBody): number {
  if (isBlob(body)) {
    return body.size;
  }
  // The put refuses a body of another type, with the cause.
  return typeof body === "string" ? new Blob([body]).size : body?.byteLength ?? 0;
}
