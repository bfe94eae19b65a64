/** The hashing that large objects need, as messages: a worker does it, or the thread that asks. */

import type { CoreHandle } from "./core-host.js";

/** What is to be done with some bytes. */
export type HashJob =
  /** They are a chunk. */
  | { readonly kind: "chunk"; readonly index: number }
  /** They are the hashes of all chunks of an object. */
  | { readonly kind: "root"; readonly size: number }
  /** They are a ReadChunkResponse, to be compared with the object's hash. */
  | { readonly kind: "verify"; readonly size: number; readonly hash: Uint8Array; readonly index: number };

/** What comes of it: a hash, or in JSON where the verified chunk lies. */
export type HashResult<Job extends HashJob> = Job extends { kind: "verify" } ? string : Uint8Array;

/** The first message to a worker. It answers with `null` once it takes jobs. */
export interface WorkerStart {
  readonly module: WebAssembly.Module;
  readonly endpoints: readonly string[];
}

/** Each later one. The bytes' buffer moves with it. */
export interface WorkerRequest {
  /** Comes back with the answer: by order alone, one lost message would give every later job another's bytes. */
  readonly id: number;
  readonly job: HashJob;
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/** The answers give the bytes back. No result: the core has refused, or failed. */
export interface WorkerReply {
  readonly id: number;
  readonly result: HashResult<HashJob> | undefined;
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/** Does it on this thread. Throws as {@link CoreHandle.use}. */
export function perform(handle: CoreHandle, job: HashJob, bytes: Uint8Array): HashResult<HashJob> {
  return handle.use((core) => {
    switch (job.kind) {
      case "chunk":
        return core.chunkHash(job.index, handle.fill(core, bytes));
      case "root":
        return core.rootHash(job.size, bytes);
      case "verify":
        return core.readChunk(job.size, job.hash, job.index, handle.fill(core, bytes));
    }
  });
}
