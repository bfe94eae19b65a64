/** The entry `holdfast/uppy`: an uploader plugin that puts Uppy's files through the application's Store. */

import { BasePlugin, type Body, EventManager, type Meta, type PluginOpts, type Uppy, type UppyFile } from "@uppy/core";

import type { StoreError } from "./errors.js";
import type { BaseStore } from "./store.js";
import type { ObjectInfo, Progress, PutOptions, Upload } from "./types.js";
import { ANONYMOUS, changeOfUser } from "./user.js";

/** Every event copies Uppy's state and renders its Dashboard, so a file reports its progress at most this often. */
const PROGRESS_INTERVAL_MS = 100;

/** `response.body` of an uploaded file: the stored object. */
export type HoldfastBody = { [Field in keyof ObjectInfo]: ObjectInfo[Field] };

/** The options of a put that the plugin leaves to the application. */
export type HoldfastPutOptions = Omit<PutOptions, "onProgress" | "signal">;

/** Options of the plugin. `setOptions` applies to the files that start after it. */
export interface HoldfastOptions<M extends Meta = Meta, B extends Body = HoldfastBody> extends PluginOpts {
  readonly store: BaseStore;
  /** Put before every key, such as `users/ann/`. */
  readonly prefix?: string;
  /** The key after the prefix. Default: the file's name, below its folders if a folder was dropped. */
  readonly key?: (file: UppyFile<M, B>) => string | Promise<string>;
  /** Replaces an object that has the same key. Default: false, so the upload fails. */
  readonly overwrite?: boolean;
  /** Metadata, stored headers, a condition or a timeout. */
  readonly putOptions?: HoldfastPutOptions | ((file: UppyFile<M, B>) => HoldfastPutOptions | Promise<HoldfastPutOptions>);
  /** Gives the file its `uploadURL`. If it fails, the failure is logged, and the file is uploaded without one. */
  readonly uploadUrl?: (object: ObjectInfo) => string | Promise<string>;
}

/** One try of one file. `put` is undefined while the application's functions run. */
interface Attempt {
  readonly controller: AbortController;
  put?: Upload;
}

/** `uppy.use(Holdfast, { store, prefix })`. The store queues the files, and resumes those that broke off. */
export class Holdfast<M extends Meta = Meta, B extends Body = HoldfastBody> extends BasePlugin<HoldfastOptions<M, B>, M, B> {
  /** By file id. */
  readonly #attempts = new Map<string, Attempt>();
  /** The messages of failed files, by file id. */
  readonly #failures = new Map<string, string>();
  /** The user who began each file that is not stored yet, by file id. See `userOf`. */
  readonly #owners = new Map<string, string>();
  readonly #events: EventManager<M, B>;

  constructor(uppy: Uppy<M, B>, options: HoldfastOptions<M, B>) {
    super(uppy, options);
    if (typeof options?.store?.put !== "function") {
      throw new TypeError("holdfast/uppy needs a Store: uppy.use(Holdfast, { store })");
    }
    this.id = options.id ?? "Holdfast";
    this.type = "uploader";
    this.#events = new EventManager(uppy);
  }

  override install(): void {
    this.#setResumable(true);
    this.uppy.addUploader(this.#uploadAll);
    this.#events.on("upload-pause", () => this.#applyPauses());
    this.#events.on("pause-all", () => this.#applyPauses());
    this.#events.on("resume-all", () => {
      this.#applyPauses();
      this.#restoreFailures();
    });
    // `cancelAll` removes every file too.
    this.#events.on("file-removed", ({ id }) => {
      this.#attempts.get(id)?.controller.abort();
      this.#failures.delete(id);
      this.#owners.delete(id);
    });
  }

  override uninstall(): void {
    this.#events.remove();
    this.uppy.removeUploader(this.#uploadAll);
    this.#setResumable(false);
    for (const { controller } of this.#attempts.values()) {
      controller.abort(new Error("the Holdfast plugin was removed during the upload"));
    }
  }

  readonly #uploadAll = async (ids: string[]): Promise<void> => {
    const files = this.uppy.getFilesByIds(ids).filter((file) => file !== undefined && !file.error && !file.progress.uploadComplete);
    if (files.length > 0) {
      this.uppy.emit("upload-start", files);
      this.#showButtons(files);
      await Promise.all(files.map(({ id }) => this.#upload(id)));
    }
  };

  /** Never rejects: a failure is one file's, and Uppy learns of it by an event. */
  async #upload(id: string): Promise<void> {
    const [{ uppy, opts }, file] = [this, this.uppy.getFile(id)];
    if (file === undefined || this.#attempts.get(id)?.controller.signal.aborted === false) {
      return;
    }
    const attempt: Attempt = { controller: new AbortController() };
    this.#attempts.set(id, attempt);
    this.#failures.delete(id);
    const [result] = await Promise.allSettled([this.#put(file, attempt, opts)]);
    // A removed file may have been added again, under the same id.
    if (this.#attempts.get(id) !== attempt) {
      return;
    }
    this.#attempts.delete(id);
    if (uppy.getFile(id)?.progress.uploadStarted == null) {
      return;
    }
    if (result.status === "fulfilled") {
      this.#owners.delete(id);
      uppy.emit("upload-success", uppy.getFile(id), result.value);
    } else {
      const error = result.reason instanceof Error ? result.reason : new Error(String(result.reason));
      this.#failures.set(id, error.message);
      uppy.emit("upload-error", uppy.getFile(id), error);
    }
  }

  async #put(file: UppyFile<M, B>, attempt: Attempt, options: HoldfastOptions<M, B>): Promise<NonNullable<UppyFile<M, B>["response"]>> {
    const { store, prefix = "", key = keyOf, overwrite = false, putOptions, uploadUrl } = options;
    if (file.isRemote || !file.data) {
      throw new Error(file.isRemote ? "Holdfast cannot upload a file from a remote source" : "the file's content is gone: select it again");
    }
    await this.#checkOwner(file.id, attempt, store);
    const name = await key(file);
    if (typeof name !== "string") {
      throw new TypeError(`the key function must return a string, not ${typeof name}`);
    }
    const given = await (typeof putOptions === "function" ? putOptions(file) : putOptions);
    // The user may have changed while the application's functions ran.
    await this.#checkOwner(file.id, attempt, store);
    const mustBeNew = !overwrite && given?.ifMatch === undefined;
    attempt.put = store.put(prefix + name, file.data, {
      // Uppy's type for unknown files would keep the store from guessing by the key.
      ...(file.type === "application/octet-stream" ? {} : { contentType: file.type }),
      ...(mustBeNew ? { ifNoneMatch: "*" } : {}),
      // An undefined option must not erase a default: without the condition, the put would overwrite.
      ...Object.fromEntries(Object.entries(given ?? {}).filter(([, value]) => value !== undefined)),
      signal: attempt.controller.signal,
      onProgress: this.#reporter(file.id, attempt),
    });
    if (this.uppy.getFile(file.id)?.isPaused === true) {
      attempt.put.pause();
    }
    const object = await attempt.put.catch((error: StoreError) => {
      if (mustBeNew && error.code === "condition-failed") {
        // The Dashboard shows the message, and the node's speaks of versions.
        error.message = `${JSON.stringify(name)} already exists`;
      }
      throw error;
    });
    // The application chooses Uppy's body type; `HoldfastBody` is the right one.
    const response = { status: 200, body: object as HoldfastBody as Body as B, bytesUploaded: object.size };
    try {
      return uploadUrl === undefined ? response : { ...response, uploadURL: await uploadUrl(object) };
    } catch (error) {
      this.uppy.log(`Holdfast stored ${object.key}, but uploadUrl failed: ${error}`, "error");
      return response;
    }
  }

  /** Ties a file to the current user, and rejects if another began it. One user's file must not be sent with the next user's token. */
  async #checkOwner(id: string, attempt: Attempt, store: BaseStore): Promise<void> {
    const identity = store.identity?.();
    if (identity?.tokens === undefined) {
      return;
    }
    const { tokens, errorOf } = identity;
    const owner = this.#owners.get(id) ?? ANONYMOUS;
    const lastUser = tokens.latestUser;
    let credential = await tokens.current().catch((error: unknown) => {
      // As for a call of the store, the file belongs to the last user if the token function fails.
      this.#setOwner(id, attempt, owner === ANONYMOUS ? lastUser : owner);
      throw error;
    });
    if (credential.user === ANONYMOUS && owner !== ANONYMOUS) {
      // A token function may return nothing for an expired token, until it is told to refresh.
      credential = await tokens.refresh(credential);
    }
    const fault = changeOfUser(owner, credential.user);
    if (fault !== undefined) {
      throw errorOf(fault);
    }
    this.#setOwner(id, attempt, credential.user);
  }

  /** A removed file has no owner: the next user may add it again, under the same id. */
  #setOwner(id: string, { controller }: Attempt, user: string): void {
    if (!controller.signal.aborted) {
      this.#owners.set(id, user);
    }
  }

  #reporter(id: string, attempt: Attempt): (progress: Progress) => void {
    let reportedAt = -Infinity;
    return ({ loaded, total }) => {
      const file = this.uppy.getFile(id);
      const isDue = loaded === total || performance.now() - reportedAt >= PROGRESS_INTERVAL_MS;
      if (isDue && this.#attempts.get(id) === attempt && file?.progress.uploadStarted && file.progress.bytesUploaded !== loaded) {
        reportedAt = performance.now();
        this.uppy.emit("upload-progress", file, { uploadStarted: file.progress.uploadStarted, bytesUploaded: loaded, bytesTotal: total });
      }
    };
  }

  /** The Dashboard has no pause or retry button for a file without a percentage, such as one that is queued or refused at once. */
  #showButtons(files: readonly UppyFile<M, B>[]): void {
    const present = this.uppy.getFilesByIds(files.map(({ id }) => id)).filter((file) => file !== undefined);
    this.uppy.patchFilesState(Object.fromEntries(present.map(({ id, progress }) => [id, { progress: { ...progress, percentage: 0 } }])));
  }

  #applyPauses(): void {
    for (const [id, { put }] of this.#attempts) {
      if (this.uppy.getFile(id)?.isPaused === true) {
        put?.pause();
      } else {
        put?.resume();
      }
    }
  }

  /** `resumeAll` clears the errors of failed files without retrying them, so they would seem to upload for ever. */
  #restoreFailures(): void {
    for (const [id, error] of this.#failures) {
      this.uppy.setFileState(id, { error });
    }
  }

  /** The Dashboard offers pause and resume only with this capability. */
  #setResumable(resumableUploads: boolean): void {
    this.uppy.setState({ capabilities: { ...this.uppy.getState().capabilities, resumableUploads } });
  }
}

// Uppy's own plugins are default exports.
export default Holdfast;

/** `relativePath` ends with the original name, and may begin with a slash. */
function keyOf<M extends Meta, B extends Body>(file: UppyFile<M, B>): string {
  const path = (file.meta.relativePath ?? "").replace(/^\/+/, "");
  return path.slice(0, path.lastIndexOf("/") + 1) + nameOf(file);
}

/** `onBeforeFileAdded` may change `name` or `meta.name`, and the Dashboard edits `meta.name`, which wins if both have changed. */
function nameOf<M extends Meta, B extends Body>({ id, name, meta, data }: UppyFile<M, B>): string {
  // A Blob has no name, and editors replace `data`. The id keeps the original name in lower case, as Uppy's `generateFileID` encodes it.
  const isInId = (text: string): boolean => {
    const [lower, others] = [String(text).toLowerCase(), /[^a-z\d]/g];
    return id.includes(["", lower.replace(others, "/"), ...(lower.match(others) ?? []).map((other) => other.charCodeAt(0).toString(32)), ""].join("-"));
  };
  return meta.name === (data as Partial<File>).name || (isInId(meta.name) && !isInId(name)) ? name : meta.name;
}
