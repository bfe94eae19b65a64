/** Browsers replace the error of a Response's stream with their own in `blob()` and its siblings. This restores it. */

const READERS = ["arrayBuffer", "blob", "bytes", "formData", "json", "text"] as const;

/** Makes the readers of `response` and its clones reject with the reason of `failed`, which aborts when the stream fails. */
export function withBodyErrors(response: Response, failed: AbortSignal): Response {
  const override = (name: string, value: () => unknown) => Object.defineProperty(response, name, { value, configurable: true, writable: true });
  // Older runtimes lack `bytes`.
  for (const name of READERS.filter((each) => each in response)) {
    const read: () => Promise<unknown> = response[name].bind(response);
    override(name, () => read().catch((error: unknown) => Promise.reject(failed.aborted ? failed.reason : error)));
  }
  const clone = response.clone.bind(response);
  return override("clone", () => withBodyErrors(clone(), failed));
}
