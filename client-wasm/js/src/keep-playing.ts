/** Resumes a `<video>` or `<audio>` whose URL has expired, or whose node has died. */

import { backoffMs } from "./limits.js";
import { isBrowserOffline } from "./transport.js";
import { wrongType } from "./words.js";

/** After the first failure in a row, the pause doubles from the first value to the second. */
const RETRY_MS = [250, 10_000] as const;
/** Failures at one position until it gives up. A file that has played gets about seven minutes; another is probably unplayable. */
const FAILURES_MAX = { played: 60, unplayed: 5 };
/** Chromium reports a dead server only after half a minute. So a wait without any new byte is a failure after this long. */
const STALL_MS = 5_000;

/** What an element forgets when its source is set. */
type Playback = Pick<HTMLMediaElement, "currentTime" | "paused" | "playbackRate">;

/**
 * Sets the element's `src` to `url()`. After a media error or a stall it takes a new URL, and restores the position, the
 * speed and whether it was playing. Returns the function that stops this; the element keeps its source.
 */
export function keepPlaying(media: HTMLMediaElement, url: () => string | Promise<string>): () => void {
  if (typeof media?.load !== "function") {
    throw wrongType("the first argument of keepPlaying", "a video or audio element", media);
  }
  if (typeof url !== "function") {
    throw wrongType("the url of keepPlaying", "a function", url);
  }
  const recovery = new Recovery(media, url);
  return () => recovery.stop();
}

class Recovery {
  readonly #media: HTMLMediaElement;
  readonly #url: () => string | Promise<string>;
  readonly #stopped = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** From a failure until the next source is set. */
  #isRecovering = true;
  #hasPlayed = false;
  #failures = 0;
  #failedAt = 0;
  /** Set until a new source has loaded. */
  #saved: Playback | undefined;

  constructor(media: HTMLMediaElement, url: () => string | Promise<string>) {
    this.#media = media;
    this.#url = url;
    const on = (event: string, listener: () => void): void => media.addEventListener(event, listener, { signal: this.#stopped.signal });
    on("error", () => this.#isRecovering || this.#onFailure(media.error));
    on("loadedmetadata", () => this.#onLoaded());
    for (const event of ["progress", "seeking", "waiting"]) {
      on(event, () => this.#watchForStall());
    }
    void this.#load();
  }

  stop(): void {
    this.#stopped.abort();
    clearTimeout(this.#timer);
  }

  async #load(): Promise<void> {
    const media = this.#media;
    try {
      const src = await this.#url();
      if (!this.#stopped.signal.aborted) {
        // Before the first source, the application may already have called play().
        const { currentTime, paused, playbackRate } = media;
        this.#saved ??= this.#hasPlayed ? { currentTime, paused, playbackRate } : undefined;
        media.src = src;
        this.#isRecovering = false;
        if (!(this.#saved?.paused ?? paused)) {
          media.play().catch(() => undefined);
        }
        this.#watchForStall();
      }
    } catch (error) {
      this.#onFailure(error);
    }
  }

  #onLoaded(): void {
    const [media, saved] = [this.#media, this.#saved];
    [this.#hasPlayed, this.#saved] = [true, undefined];
    if (saved !== undefined) {
      media.currentTime = saved.currentTime;
      media.playbackRate = saved.playbackRate;
      // The attribute would start it again.
      if (saved.paused && media.autoplay) {
        media.pause();
      }
    }
  }

  /** The wait grows with each failure, so that a very slow link gets through. */
  #watchForStall(): void {
    const media = this.#media;
    if (!this.#isRecovering) {
      clearTimeout(this.#timer);
      this.#timer = setTimeout(() => {
        if (media.readyState < media.HAVE_FUTURE_DATA && (media.seeking || !media.paused)) {
          this.#onFailure("no data arrived");
        }
      }, STALL_MS * Math.min(this.#failures + 1, 6));
    }
  }

  #onFailure(cause: unknown): void {
    const position = (this.#saved ?? this.#media).currentTime;
    if (Math.abs(position - this.#failedAt) > 1) {
      [this.#failures, this.#failedAt] = [0, position];
    }
    clearTimeout(this.#timer);
    if (this.#stopped.signal.aborted) {
      return;
    }
    if (this.#failures >= FAILURES_MAX[this.#hasPlayed ? "played" : "unplayed"]) {
      console.warn("holdfast: keepPlaying gives up, because the media keeps failing:", cause);
      this.stop();
      return;
    }
    const pauseMs = this.#failures === 0 ? 0 : backoffMs(this.#failures - 1, ...RETRY_MS);
    // Time without a network does not bring the end nearer.
    this.#failures = isBrowserOffline() ? FAILURES_MAX.unplayed - 1 : this.#failures + 1;
    this.#isRecovering = true;
    this.#timer = setTimeout(() => this.#load(), pauseMs);
  }
}
