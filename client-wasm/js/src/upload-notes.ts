/**
 * What a page notes in IndexedDB of the files that it sends, so that it can tell of those that broke off after the tab is gone.
 * No put depends on it: which chunks are there, the nodes say, and some browsers keep nothing.
 */

import { createStore, del, entries, update } from "idb-keyval";

import type { UnfinishedUpload } from "./types.js";

/** A note is written at most so often, in ms. */
const WRITE_EVERY_MS = 1_000;
/** The end of a put waits so long for its note, in ms: a page may be left right after it, and storage may hang. */
const WRITE_WAIT_MS = 500;
/** A week, in ms. Nodes give the bytes up after a day unless they are told otherwise. */
const KEPT_MS = 7 * 86_400_000;

/** What is noted. Its fields stay as they are: other versions of the package read it. */
export interface Noted extends Omit<UnfinishedUpload, "discard"> {
  /** The upload's id. */
  readonly upload: Uint8Array<ArrayBuffer>;
}

/** Opened when it is first used. */
const database = createStore("holdfast", "uploads");

/** One user's notes about one bucket of one cluster. */
export class UploadNotes {
  readonly #prefix: string;
  /** Of the notes that name no user: those of stores without a token, and all that version 0.1 wrote. */
  readonly #ownerless: string;

  /** `user` is undefined for a store without a token. A put through a `grant` can go on only through it, so it is noted apart. */
  constructor(endpoints: readonly string[], bucket: string, user: string | undefined, grant = "") {
    const prefixOf = (...owner: string[]): string => `holdfast ${JSON.stringify([[...endpoints].sort(), bucket, ...owner])} `;
    this.#ownerless = grant === "" ? prefixOf() : prefixOf(user ?? "", grant);
    this.#prefix = user === undefined || grant !== "" ? this.#ownerless : prefixOf(user);
  }

  /** A put of this file begins. */
  begin(key: string, { name, size, lastModified, type }: File, upload: Uint8Array<ArrayBuffer>): UploadNote {
    if (this.#prefix !== this.#ownerless) {
      void quietly(() => del(this.#ownerless + upload.join("."), database));
    }
    return new UploadNote(this.#nameOf(upload), { key, file: { name, size, lastModified, type }, upload });
  }

  /** Takes over the notes that name no user, where `isOwn` confirms that they are this one's. */
  async claim(isOwn: (noted: Noted) => Promise<boolean>): Promise<void> {
    const ownerless = this.#prefix === this.#ownerless ? [] : await this.#idle(this.#ownerless);
    await Promise.all(ownerless.map(async (noted) => await isOwn(noted) && quietly(async () => {
      await update(this.#nameOf(noted.upload), (own?: Noted) => own ?? noted, database);
      await del(this.#ownerless + noted.upload.join("."), database);
    })));
  }

  /** Those that no tab goes on with, the latest first. Forgets old ones, of all buckets and users. */
  unfinished(): Promise<Noted[]> {
    return this.#idle(this.#prefix);
  }

  async #idle(prefix: string): Promise<Noted[]> {
    // In this order: a put lets go of its lock once its note is gone.
    const held = await running();
    const all = await quietly(() => entries<string, Noted>(database)) ?? [];
    const isOld = ({ updated }: Noted): boolean => Date.now() - updated.getTime() > KEPT_MS;
    all.filter(([, noted]) => isOld(noted)).forEach(([name]) => void quietly(() => del(name, database)));
    return all
      .filter(([name, noted]) => name.startsWith(prefix) && !isOld(noted) && !held.includes(name))
      .map(([, noted]) => noted)
      .sort((a, b) => b.updated.getTime() - a.updated.getTime());
  }

  /** Has the nodes give it up by `abort`, and forgets it: unless a tab has gone on with it since it was told. */
  async discard({ upload }: Noted, abort: () => Promise<void>): Promise<void> {
    const name = this.#nameOf(upload);
    if (!(await running()).includes(name)) {
      await abort();
      await quietly(() => del(name, database));
    }
  }

  #nameOf(upload: Uint8Array): string {
    return this.#prefix + upload.join(".");
  }
}

/** The note of a put under way. Its lock tells other tabs so, and goes with the tab. */
export class UploadNote {
  readonly #name: string;
  readonly #about: Omit<Noted, "loaded" | "updated">;
  readonly #locked: Promise<unknown>;
  #unlock = (): void => undefined;
  #loaded = 0;
  /** The next write, if one is due. */
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isEnded = false;

  constructor(name: string, about: Omit<Noted, "loaded" | "updated">) {
    this.#name = name;
    this.#about = about;
    const ended = new Promise<void>((resolve) => (this.#unlock = resolve));
    this.#locked = quietly(() => navigator.locks.request(name, { mode: "shared" }, () => ended));
    void this.#write();
  }

  /** Nodes have so many of its bytes. */
  onTaken(loaded: number): void {
    this.#loaded = loaded;
    if (!this.#isEnded) {
      this.#timer ??= setTimeout(() => void this.#write(), WRITE_EVERY_MS);
    }
  }

  /** The put has ended. `canGoOn`: the nodes keep what they have of it. Never rejects. */
  async end(canGoOn: boolean): Promise<void> {
    this.#isEnded = true;
    clearTimeout(this.#timer);
    const written = canGoOn ? this.#write() : quietly(() => del(this.#name, database));
    let timer: ReturnType<typeof setTimeout> | undefined;
    const late = new Promise((resolve) => (timer = setTimeout(resolve, WRITE_WAIT_MS)));
    await Promise.race([written.then(this.#unlock).then(() => this.#locked), late]);
    clearTimeout(timer);
  }

  /** Writes an ended note again: the nodes could not be told to give the upload up. Never rejects. */
  restore(): Promise<void> {
    return this.#write();
  }

  #write(): Promise<void> {
    this.#timer = undefined;
    // A put that goes on counts from 0 while it hashes what is there.
    const next = (before?: Noted): Noted => ({ ...this.#about, loaded: Math.max(before?.loaded ?? 0, this.#loaded), updated: new Date() });
    return quietly(() => update(this.#name, next, database));
  }
}

/** The names of the notes whose puts are under way, in any tab. */
async function running(): Promise<(string | undefined)[]> {
  return (await quietly(() => navigator.locks.query()))?.held?.map(({ name }) => name) ?? [];
}

/** Undefined where the platform lacks it, or forbids it. */
async function quietly<T>(work: () => Promise<T>): Promise<T | undefined> {
  try {
    return await work();
  } catch {
    return undefined;
  }
}
