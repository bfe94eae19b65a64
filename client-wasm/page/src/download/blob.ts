/** Downloads that the browser holds until they are complete. */

export const BLOB_BYTES_MAX = 1 << 30;

/** `Response.blob()` lets the browser spill to disk, but Chromium replaces the stream's error with "Failed to fetch". */
export async function blobOf(stream: ReadableStream<Uint8Array>): Promise<Blob> {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const [piped, blob] = await Promise.allSettled([stream.pipeTo(writable), new Response(readable).blob()]);
  if (piped.status === "rejected") throw piped.reason;
  if (blob.status === "rejected") throw new Error("The browser has no room for this download.", { cause: blob.reason });
  return blob.value;
}
