/** Files on their way to the store, each with its progress, and what went wrong in words. */

import { ConditionFailedError, type Store, type UnfinishedUpload, type Upload as Put } from "holdfast";

import { byId, element } from "./elements.js";
import { errorInWords, sizeInWords, timeInWords } from "./words.js";

/** What is smaller has gone before anyone could pause it. */
const PAUSABLE_BYTES_MIN = 8 << 20;
/** How long a finished upload stays in view, in ms. */
const FINISHED_SHOWN_MS = 1_500;

/** See the file's beginning. */
export class Uploads {
  readonly #store: Store;
  readonly #onStored: () => void;
  /** The rows of those that broke off, by their keys. */
  readonly #unfinished = new Map<string, HTMLElement>();

  constructor(store: Store, onStored: () => void) {
    this.#store = store;
    this.#onStored = onStored;
  }

  /** Takes files from the drop zone and from the chooser, for ever. */
  listen(): void {
    const pick = byId("pick") as HTMLInputElement;
    pick.addEventListener("change", () => {
      this.add([...(pick.files ?? [])]);
      pick.value = "";
    });
    const drop = byId("drop");
    // On the whole page, so that a file that misses the zone does not replace the page.
    addEventListener("dragover", (event) => {
      event.preventDefault();
      drop.classList.add("over");
    });
    addEventListener("dragleave", (event) => {
      if (event.relatedTarget === null) {
        drop.classList.remove("over");
      }
    });
    addEventListener("drop", (event) => {
      event.preventDefault();
      drop.classList.remove("over");
      this.add([...(event.dataTransfer?.files ?? [])]);
    });
    addEventListener("paste", (event) => this.add([...(event.clipboardData?.files ?? [])]));
  }

  /** Tells of those that broke off before the page was loaded. */
  async showUnfinished(): Promise<void> {
    // Of files that had the same name, the latest.
    for (const upload of (await this.#store.unfinished()).filter(({ key }, at, all) => all.findIndex((one) => one.key === key) === at)) {
      const item = rowOf(upload);
      this.#unfinished.set(upload.key, item);
      byId("uploads").append(item);
    }
  }

  /** Uploads them. */
  add(files: readonly File[]): void {
    for (const file of files) {
      this.#unfinished.get(file.name)?.remove();
      const upload = new Upload(file, (again) => this.#enqueue(again));
      byId("uploads").append(upload.item);
      this.#enqueue(upload);
    }
  }

  /** The store queues puts itself. */
  #enqueue(upload: Upload): void {
    void upload.run(this.#store).then((stored) => stored && this.#onStored());
  }
}

function rowOf({ key, file, loaded, updated, discard }: UnfinishedUpload): HTMLElement {
  const told = `Broke off ${timeInWords(updated)}, at ${sizeInWords(loaded)} of ${sizeInWords(file.size)}`;
  const text = element("span", { className: "text", textContent: told });
  const onDiscard = (): void => void discard().then(() => item.remove(), (error: unknown) => (text.textContent = errorInWords(error)));
  const item: HTMLElement = element("li", {},
    element("span", { className: "name", textContent: key, title: key }),
    element("progress", { max: file.size, value: loaded }),
    text,
    element("span", { className: "actions" }, ...buttons([["Choose it again", () => byId("pick").click()], ["Discard", onDiscard]])));
  return item;
}

function buttons(actions: readonly (readonly [string, () => void])[]): HTMLElement[] {
  return actions.map(([label, onclick]) => element("button", { type: "button", textContent: label, onclick }));
}

class Upload {
  readonly item: HTMLElement;
  readonly #file: File;
  readonly #again: (upload: Upload) => void;
  readonly #abort = new AbortController();
  readonly #bar = element("progress", { max: 1, value: 0 });
  readonly #text = element("span", { className: "text" });
  readonly #actions = element("span", { className: "actions" });
  readonly #cancel = ["Cancel", () => this.#abort.abort()] as const;
  #replace = false;

  constructor(file: File, again: (upload: Upload) => void) {
    this.#file = file;
    this.#again = again;
    this.item = element("li", {},
      element("span", { className: "name", textContent: file.name, title: file.name }), this.#bar, this.#text, this.#actions);
    this.#text.textContent = "waiting";
    this.#offer(this.#cancel);
  }

  /** Whether it was stored. */
  async run(store: Store): Promise<boolean> {
    const { signal } = this.#abort;
    try {
      const put = store.put(this.#file.name, this.#file, {
        signal,
        ...(this.#replace ? {} : { ifNoneMatch: "*" as const }),
        onProgress: ({ loaded, total }) => {
          this.#bar.value = total === 0 ? 1 : loaded / total;
          this.#text.textContent = loaded < total ? `${sizeInWords(loaded)} of ${sizeInWords(total)}` : "saving on the nodes";
        },
      });
      if (this.#file.size > PAUSABLE_BYTES_MIN) {
        this.#offerPause(put);
      }
      await put;
      this.#finish();
      return true;
    } catch (error) {
      if (signal.aborted) {
        this.item.remove();
      } else if (error instanceof ConditionFailedError) {
        this.fail("There is a file of this name already.", ["Replace it", () => this.#retry(true)]);
      } else {
        this.fail(errorInWords(error), ["Try again", () => this.#retry(this.#replace)]);
      }
      return false;
    }
  }

  /** Says what went wrong, and what can be done. */
  fail(why: string, ...actions: readonly (readonly [string, () => void])[]): void {
    this.item.className = "failed";
    this.#text.textContent = why;
    this.#offer(...actions, ["Dismiss", () => this.item.remove()]);
  }

  #finish(): void {
    this.item.className = "stored";
    this.#bar.value = 1;
    this.#text.textContent = "saved";
    this.#offer();
    setTimeout(() => this.item.remove(), FINISHED_SHOWN_MS);
  }

  #retry(replace: boolean): void {
    this.#replace = replace;
    this.item.className = "";
    this.#bar.value = 0;
    this.#text.textContent = "waiting";
    this.#offer(this.#cancel);
    this.#again(this);
  }

  #offerPause(put: Put): void {
    this.#offer(["Pause", () => {
      put.pause();
      this.#offer(["Go on", () => {
        put.resume();
        this.#offerPause(put);
      }], this.#cancel);
    }], this.#cancel);
  }

  #offer(...actions: readonly (readonly [string, () => void])[]): void {
    this.#actions.replaceChildren(...buttons(actions));
  }
}
