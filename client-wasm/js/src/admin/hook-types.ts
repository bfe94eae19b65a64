/** Public types for administering webhooks. */

import type { Duration } from "../url-types.js";
import type { HookEventKind } from "./hook-event.js";
import type { AdminCallOptions } from "./types.js";

/** Matches the events that meet all of its conditions. */
export interface HookFilter {
  readonly prefix?: string;
  readonly suffix?: string;
  /** At least one. Default: all. */
  readonly kinds?: readonly HookEventKind[];
  /** The id of the S3 notification configuration that set it, if one did. */
  readonly id?: string;
}

/** Select events either with `prefix`, `suffix` and `kinds`, or with `filters`. Default: all of the bucket's. */
export interface HookRequest {
  /** 1 to 63 letters, digits, `-`, `_` and `.`. */
  readonly name: string;
  readonly bucket: string;
  /** http or https, without a user name or password. */
  readonly url: string;
  /** Each pair of a prefix and a suffix becomes a filter. */
  readonly prefix?: string | readonly string[];
  readonly suffix?: string | readonly string[];
  readonly kinds?: readonly HookEventKind[];
  /** An event is sent once if any of them matches. At most 32. None: every event. */
  readonly filters?: readonly HookFilter[];
  /** The body of its requests: a `HookEvent` by default, or S3's event JSON. */
  readonly format?: "holdfast" | "s3";
  /** How long a delivery is retried before it counts as failed. At most 30 days. Default: 3 days. */
  readonly retryFor?: Duration;
  /** Writes record no events for it. Queued events are still delivered. */
  readonly disabled?: boolean;
}

export interface SavedHook {
  /** `whsec_` and base64, as Standard Webhooks libraries take it. */
  readonly secret: string;
  /** Settings that are valid, but probably mistaken. */
  readonly warnings: readonly string[];
}

/** A hook as it is listed. `setHook` takes it back, and ignores the state of its queue. */
export interface Hook extends Required<Omit<HookRequest, "prefix" | "suffix" | "kinds">> {
  readonly filters: readonly Required<HookFilter>[];
  /** In the largest unit that is exact, such as `3d` or `90m`. */
  readonly retryFor: string;
  /** Numbers of deliveries. Undefined: the nodes could not count them in time. */
  readonly pending: number | undefined;
  readonly failed: number | undefined;
  /** The oldest pending delivery, if one is known. */
  readonly oldest: Delivery | undefined;
}

/** How one attempt ended. */
export interface HookAnswer {
  /** The status was 2xx. */
  readonly ok: boolean;
  /** The HTTP status. 0: there was no response. */
  readonly status: number;
  /** The first 1 KiB of the response's body, or why there was none. It comes from the receiver: show it as text. */
  readonly text: string;
  readonly time: Date;
  readonly durationMs: number;
}

/** A pending delivery is being retried. A failed one is kept until it is replayed or discarded. */
export type DeliveryState = "pending" | "failed";

/** One event that one hook has not delivered yet. */
export interface Delivery {
  /** The event's id, which is also the header `webhook-id`. */
  readonly id: string;
  readonly kind: HookEventKind;
  readonly bucket: string;
  readonly key: string;
  /** When the write was decided. */
  readonly time: Date;
  readonly attempts: number;
  /** Undefined before the first attempt has ended. */
  readonly lastAnswer: HookAnswer | undefined;
  /** Undefined for a failed one. */
  readonly nextAttempt: Date | undefined;
}

/** Any number of ids, or all deliveries in one state. */
export type DeliverySelection = readonly string[] | DeliveryState;

export interface DeliveryChangeOptions extends AdminCallOptions {
  /** Called after each batch of up to 100, with the count so far. */
  readonly onProgress?: (progress: { readonly count: number }) => void;
}
