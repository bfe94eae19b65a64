/** Resumes a `<video>` or `<audio>` whose URL has expired, or whose node has died. */

import { backoffMs } from "./limits.js";
import { isBrowserOffline } from "./transport.js";
import { wrongType } from "./words.js";

/** After the first failure in a row, the pause doubles from the first value to the second. */
const RETRY_MS = [250, 10_000] as const;
/** Failures at one position until it gives up. A file that has played gets about seven minutes; another is probably unplayable. */
const FAILURES_MAX = { played: 60, unplayed: 5 };
/** Chromium reports a dead server or a refused range only after half a minute. So a wait without any new byte is a failure after this long. */
const STALL_MS = 3_000;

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
  /** Chromium pauses an element that fails, so `paused` does not tell what the viewer wants. */
  #shouldPlay: boolean;
  #failures = 0;
  #failedAt = 0;

  constructor(media: HTMLMediaElement, url: () => string | Promise<string>) {
    this.#media = media;
    this.#url = url;
    this.#shouldPlay = !media.paused;
    const on = (event: string, listener: () => void): void => media.addEventListener(event, listener, { signal: this.#stopped.signal });
    on("error", () => this.#isRecovering || this.#onFailure(media.error));
    on("loadedmetadata", () => {
      this.#hasPlayed = true;
    });
    on("play", () => {
      this.#shouldPlay = true;
    });
    on("pause", () => {
      this.#shouldPlay &&= media.error !== null;
    });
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
        const { currentTime, playbackRate } = media;
        this.#shouldPlay = !media.paused || (this.#shouldPlay && media.error !== null);
        media.src = src;
        this.#isRecovering = false;
        if (this.#hasPlayed) {
          // Before the metadata this sets the start position, which a seek by the viewer replaces.
          media.currentTime = currentTime;
          media.playbackRate = playbackRate;
        }
        if (this.#shouldPlay) {
          media.play().catch(() => undefined);
        } else if (this.#hasPlayed) {
          // `autoplay` would start it again.
          media.pause();
        }
        this.#watchForStall();
      }
    } catch (error) {
      this.#onFailure(error);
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
    const position = this.#media.currentTime;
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
