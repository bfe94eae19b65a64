/** A folder as one uncompressed ZIP, which is fetched as it is read. */

import { makeZip } from "client-zip";

import { onAbort } from "../abort.js";
import type { BaseStore } from "../store.js";
import { ArchiveNames } from "./archive-names.js";
import { isFolder, Job } from "./job.js";
import type { ZipEntriesOptions, ZipEntry, ZipOptions } from "./types.js";

/** Below 4 GiB client-zip counts entries in 16 bits, and some programs would extract only that many. */
const ENTRIES_MAX = 65_535;
/** Small files are fetched together, since one round trip for each would take minutes. */
const BATCH_FILES_MAX = 100;
const BATCH_BYTES_MAX = 1 << 20;

/** The stream fails if any file cannot be read, so that no archive silently lacks one. Cancelling it ends its requests. */
export function zip(store: BaseStore, prefix: string, options: ZipOptions = {}): ReadableStream<Uint8Array> {
  const end = new AbortController();
  const job = new Job("zip", store, options && { ...options, signal: end.signal }, ["only", "onProgress"]);
  const entries = entriesOf(job, prefix, selectionOf(job, prefix, options));
  let archive: ReadableStreamDefaultReader<Uint8Array> | undefined;
  return new ReadableStream({
    start(controller) {
      onAbort(end.signal, onAbort(options.signal, () => {
        controller.error(options.signal?.reason);
        end.abort(options.signal?.reason);
      }));
    },
    async pull(controller) {
      archive ??= makeZip(inputsOf(job, entries, options)).getReader();
      const { done, value } = await archive.read().catch((error: unknown) => {
        end.abort(error);
        throw error;
      });
      if (done) {
        end.abort();
        controller.close();
      } else {
        controller.enqueue(value);
      }
    },
    cancel: (reason) => end.abort(reason),
  }, { highWaterMark: 0 });
}

/** Lists what {@link zip} would pack, without reading any file. */
export function zipEntries(store: BaseStore, prefix: string, options: ZipEntriesOptions = {}): AsyncIterable<ZipEntry> {
  const job = new Job("zipEntries", store, options, ["only"]);
  return entriesOf(job, prefix, selectionOf(job, prefix, options));
}

type Selection = NonNullable<ZipEntriesOptions["only"]>;

function selectionOf(job: Job, prefix: string, { only }: ZipEntriesOptions): Selection {
  job.check(prefix === "" || isFolder(prefix), 'the prefix must be empty or end with "/"');
  if (only === undefined) {
    return [prefix];
  }
  const isInside = (item: Selection[number]) => (typeof item === "string" ? isFolder(item) && item.startsWith(prefix) : item?.key?.startsWith(prefix));
  job.check(Array.isArray(only) && only.every(isInside), `"only" must list objects and folders under ${JSON.stringify(prefix)}`);
  return [...only];
}

async function* entriesOf(job: Job, prefix: string, selection: Selection): AsyncGenerator<ZipEntry> {
  const [names, seen] = [new ArchiveNames(), new Set<string>()];
  for (const item of selection) {
    for await (const object of typeof item === "string" ? job.store.list(item, await job.step()) : [item]) {
      const key = object.key.slice(prefix.length);
      const isFolderMarker = object.size === 0 && isFolder(object.key);
      if (seen.has(key) || (isFolderMarker && key === "")) {
        continue;
      }
      job.check(seen.add(key).size <= ENTRIES_MAX, `an archive holds at most ${ENTRIES_MAX} files`);
      yield { object, path: isFolderMarker ? names.folder(key) : names.file(key) };
    }
  }
}

async function* inputsOf(job: Job, entries: AsyncIterable<ZipEntry>, { onProgress }: ZipOptions) {
  let [loaded, files] = [0, 0];
  const counted = () => new TransformStream<Uint8Array, Uint8Array>({
    transform(chunk, controller) {
      loaded += chunk.length;
      onProgress?.({ loaded, files });
      controller.enqueue(chunk);
    },
  });
  for await (const batch of batchesOf(entries)) {
    const call = await job.step();
    const fetched = await Promise.all(batch.map(async ({ object, path }) => ({ name: path, response: await job.store.get(object.key, call) })));
    for (const { name, response } of fetched) {
      const lastModified = response.info.modified;
      yield isFolder(name) ? { name, lastModified } : { name, lastModified, input: response.body?.pipeThrough(counted(), call) ?? "" };
      files += 1;
      onProgress?.({ loaded, files });
    }
  }
}

async function* batchesOf(entries: AsyncIterable<ZipEntry>): AsyncGenerator<ZipEntry[]> {
  let batch: ZipEntry[] = [];
  let bytes = 0;
  for await (const entry of entries) {
    if (batch.length === BATCH_FILES_MAX || bytes + entry.object.size > BATCH_BYTES_MAX) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(entry);
    bytes += entry.object.size;
  }
  yield batch;
}
