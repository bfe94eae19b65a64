/** Everything in a put request except the body, the same for objects of every size. */

import { conditionOf } from "./conditions.js";
import type { Core } from "./core-host.js";
import type { Envelope } from "./operation.js";
import { isBlob, isFile } from "./realm.js";
import { headerListOf } from "./stored-headers.js";
import type { PutBody, PutItem } from "./types.js";
import { metadataOf, text } from "./words.js";

/** Stands in for the hash of a body that has not been read yet. */
export const PLACEHOLDER_HASH: Uint8Array = new Uint8Array(32);

/** A copy of the caller's options, checked for their types. The core checks their values in {@link encode}. */
export class PutHead {
  readonly bucket: string;
  readonly key: string;
  /** See {@link conditionOf}. */
  readonly condition: string;
  readonly #contentType: string;
  readonly #metadata: string[];
  readonly #headers: string[];

  constructor(bucket: string, put: PutItem) {
    this.bucket = bucket;
    this.key = text(put.key, "the key");
    this.condition = conditionOf(put);
    this.#contentType = text(put.contentType ?? typeOf(put.body), "the content type");
    this.#metadata = metadataOf(put.metadata);
    this.#headers = headerListOf(put);
  }

  /** The request up to the body's bytes; with `asItem`, as an element of PutMany. */
  encode(core: Core, { op, retry, url, attempt }: Envelope, hash: Uint8Array, bodyBytes: number, asItem = false): Uint8Array {
    return core.putRequest(
      this.bucket, this.key, op, this.condition, retry, url, attempt, this.#contentType, this.#metadata, hash, bodyBytes, asItem,
      this.#headers,
    );
  }
}

/** Empty lets the node guess from the key. A File's type is the browser's guess, so text gets a charset as in the node's. */
function typeOf(body: PutBody): string {
  const type = isBlob(body) ? body.type : "";
  return isFile(body) && type.startsWith("text/") && !type.includes("charset=") ? `${type}; charset=utf-8` : type;
}
