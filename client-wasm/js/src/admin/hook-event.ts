/** The JSON body that a webhook's receiver gets in the format `holdfast`. */

/** Check `type` before reading `data`. */
export type HookEvent = HookObjectEvent | HookTestEvent;

/** The change of a key's current object. */
export type HookEventKind = "created" | "replaced" | "deleted" | "expired";

/** Arrives at least once, and in any order. */
export interface HookObjectEvent {
  /** The same in every attempt. */
  readonly id: string;
  readonly type: `object.${HookEventKind}`;
  /** RFC 3339, with milliseconds. */
  readonly timestamp: string;
  readonly data: {
    readonly hook: string;
    readonly bucket: string;
    readonly key: string;
    /** Orders the events of one key when compared as text. */
    readonly sequence: string;
    /** Such as `user:ISSUER:SUB`, `key:ID`, `root`, `anonymous` or `expiry`. */
    readonly actor: string;
    /** For `deleted` and `expired`, the object that was removed. */
    readonly object: HookObject;
  };
}

export interface HookObject {
  readonly version: string;
  /** Null without versioning. */
  readonly version_id: string | null;
  readonly size: number;
  readonly content_type: string;
  readonly metadata: Readonly<Record<string, string>>;
  readonly headers: Readonly<Record<string, string>>;
  /** BLAKE3, in hex. */
  readonly hash: string;
  /** As S3 reports it. */
  readonly etag: string;
  readonly modified_unix_ms: number;
  readonly owner: string | null;
}

/** Sent by `testHook`. */
export interface HookTestEvent extends Pick<HookObjectEvent, "id" | "timestamp"> {
  readonly type: "hook.test";
  readonly data: { readonly hook: string; readonly bucket: string };
}
