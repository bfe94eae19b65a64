/** `store.unfinished`: the current user's upload notes, as applications see them. */

import { callingUser } from "./authorized-call.js";
import type { Client } from "./client.js";
import { type Limits, limitsOf, throwIfEnded } from "./limits.js";
import { ServerUpload } from "./server-upload.js";
import type { UnfinishedUpload } from "./types.js";
import { type Noted, UploadNotes } from "./upload-notes.js";

/** A note whose owner the nodes do not confirm in this time is left for a later call. */
const CLAIM_MS = 5_000;

/** `limits.timeoutMs` is the default for `discard`. */
export async function unfinished(client: Client, bucket: string, limits: Limits): Promise<UnfinishedUpload[]> {
  const { caller } = limits;
  const notes = await notesOf(client, bucket, limits);
  const held = ({ key, upload }: Noted): ServerUpload => new ServerUpload(client, bucket, key, upload);
  // Nodes show an upload's chunks only to the user who sent them.
  await notes.claim((noted) => held(noted).chunks(limitsOf(CLAIM_MS, limits)).then(({ size }) => size > 0, () => false));
  const all = await notes.unfinished();
  throwIfEnded(limits);
  return all.map((noted) => {
    const { upload: _, ...told } = noted;
    return {
      ...told,
      discard: ({ timeout, signal } = {}) =>
        notes.discard(noted, () => held(noted).abort(limitsOf(timeout ?? limits.timeoutMs, { signal: signal ?? undefined, caller }))),
    };
  });
}

/** The notes of the user who made a call. */
export async function notesOf(client: Client, bucket: string, limits: Limits): Promise<UploadNotes> {
  const user = await callingUser(limits);
  return new UploadNotes(client.handle.endpoints, bucket, client.tokens && user, client.grant);
}
