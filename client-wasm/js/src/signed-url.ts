/** The Sign RPC, and the URL made from its token. */

import type { SignedUrlOptions } from "./access-types.js";
import { SIGNED_DAYS_MAX, secondsOf } from "./duration.js";
import type { ObjectUrls } from "./object-urls.js";
import { type Operation, plainRead } from "./operation.js";
import { encode, type Field, Message } from "./protobuf.js";
import { parametersOf, queryOf } from "./url-query.js";
import { check, text } from "./words.js";

/** Its result gives a URL at the public address, or else at the node that answered. It may throw, which in `read` would cause a retry. */
export function signing(urls: ObjectUrls, key: string, options: SignedUrlOptions): Operation<() => string> {
  const { expiresIn = "1h", verbs = ["read"], maxSize, download } = options;
  const seconds = secondsOf(expiresIn, "expiresIn", SIGNED_DAYS_MAX);
  // On the wire, zero and an empty list mean the default, which grants more than the caller asked for.
  check(maxSize === undefined || (Number.isSafeInteger(maxSize) && maxSize > 0), "maxSize must be a positive whole number of bytes");
  check(Array.isArray(verbs) && verbs.length > 0, "verbs must be a list of read, create, replace or delete");
  const parameters = parametersOf(options);
  const { version, ...image } = parameters;
  const query = queryOf(parameters, download);
  const request = encode([
    [1, urls.bucket], [2, text(key, "the key")], ...verbs.map((verb): Field => [3, text(verb, "a verb")]),
    [4, seconds], [5, maxSize ?? 0], [6, version], [7, queryOf(image)],
  ]);
  return {
    path: "holdfast.v1.Access/Sign",
    bucket: urls.bucket,
    key,
    ...plainRead(request),
    read(message, { url }) {
      const response = new Message(message);
      return () => {
        // An older node's token would open the original, with its metadata.
        check(response.number(3) === 1 || queryOf(image) === "", "image options need cluster feature level 3: upgrade every node");
        return urls.of(key, [queryOf({ token: response.text(1) }), query], url);
      };
    },
  };
}
