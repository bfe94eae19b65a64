/** The Sign RPC, and the URL made from its token. */

import type { SignedUrlOptions } from "./access-types.js";
import { versionOf } from "./conditions.js";
import { isDowngrade, objectUrl } from "./endpoints.js";
import { errorOf } from "./errors.js";
import type { Operation } from "./operation.js";
import { encode, type Field, Message } from "./protobuf.js";
import { text } from "./words.js";

const HOUR_MS = 3_600_000;
/** The nodes' limit. */
const EXPIRES_MS_MAX = 7 * 24 * HOUR_MS;

/** Its result is a URL at the node that answered. */
export function signing(endpoints: readonly string[], bucket: string, key: string, options: SignedUrlOptions): Operation<string> {
  const { expiresIn = HOUR_MS, verbs = ["read"], maxSize, download, version } = options;
  // On the wire, zero and an empty list mean the default, which grants more than the caller asked for.
  check(expiresIn >= 1_000 && expiresIn <= EXPIRES_MS_MAX, "expiresIn is in milliseconds, from one second to seven days");
  check(maxSize === undefined || (Number.isSafeInteger(maxSize) && maxSize > 0), "maxSize must be a positive whole number of bytes");
  check(Array.isArray(verbs) && verbs.length > 0, "verbs must be a list of read, create, replace or delete");
  const request = encode([
    [1, bucket], [2, text(key, "the key")], ...verbs.map((verb): Field => [3, text(verb, "a verb")]),
    [4, Math.ceil(expiresIn / 1_000)], [5, maxSize ?? 0],
  ]);
  const parameters = [
    parameter("version", versionOf(version ?? "", "the version")),
    download === true ? "download" : parameter("download", text(download || "", "download")),
  ];
  return {
    path: "holdfast.v1.Access/Sign",
    bucket,
    key,
    encode: () => request,
    read(message, { url }) {
      const query = [parameter("token", new Message(message).text(1)), ...parameters].filter(Boolean).join("&");
      return objectUrl(isDowngrade(endpoints, url) ? endpoints[0] ?? "" : url, bucket, key) + (query && `?${query}`);
    },
  };
}

function check(holds: boolean, message: string): void {
  if (!holds) {
    throw errorOf({ code: "invalid", message });
  }
}

function parameter(name: string, value: string): string {
  return value && `${name}=${encodeURIComponent(value)}`;
}
