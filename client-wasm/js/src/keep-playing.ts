/** Resumes a `<video>` or `<audio>` whose URL has expired, or whose node has died. */

import { backoffMs } from "./limits.js";
import { wrongType } from "./words.js";

/** After the first failure in a row, the pause doubles from the first value to the second. */
const RETRY_MS = [250, 10_000] as const;
/** A file that fails this often at one position while the browser is online is missing or cannot be played. About a minute. */
const FAILURES_MAX = 12;

/**
 * Sets the element's `src` to `url()`. After a media error it takes a new URL, and restores the position, the speed and
 * whether it was playing. Returns the function that stops this; the element keeps its source.
 */
export function keepPlaying(media: HTMLMediaElement, url: () => string | Promise<string>): () => void {
  if (typeof media?.load !== "function") {
    throw wrongType("the first argument of keepPlaying", "a video or audio element", media);
  }
  if (typeof url !== "function") {
    throw wrongType("the url of keepPlaying", "a function", url);
  }
  const stopped = new AbortController();
  const on = (target: EventTarget, event: string, listener: () => void): void => target.addEventListener(event, listener, { signal: stopped.signal });
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isAsking = false;
  let failures = 0;
  /** Set from a change of source until the new one has loaded: meanwhile the element has forgotten its position. */
  let resumeAt: number | undefined;

  const load = async (): Promise<void> => {
    clearTimeout(timer);
    isAsking = true;
    try {
      const src = await url();
      if (!stopped.signal.aborted) {
        const { paused, playbackRate, currentTime } = media;
        resumeAt ??= currentTime;
        media.src = src;
        media.playbackRate = playbackRate;
        if (!paused) media.play().catch(() => undefined);
      }
    } catch {
      retry();
    } finally {
      isAsking = false;
    }
  };
  const retry = (): void => {
    clearTimeout(timer);
    if (!stopped.signal.aborted && navigator.onLine && failures < FAILURES_MAX) {
      timer = setTimeout(load, failures === 0 ? 0 : backoffMs(failures - 1, ...RETRY_MS));
      failures += 1;
    }
  };
  on(media, "error", () => isAsking || retry());
  on(media, "loadedmetadata", () => {
    if (resumeAt) media.currentTime = resumeAt;
    resumeAt = undefined;
  });
  on(window, "online", () => {
    failures = 0;
    if (!isAsking && (media.error !== null || media.src === "")) retry();
  });
  void load();
  return () => {
    stopped.abort();
    clearTimeout(timer);
  };
}
