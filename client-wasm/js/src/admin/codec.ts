/** Runs the codecs that build.mjs generates from the .proto files. */

import { create, type DescMessage, fromBinary, type MessageInitShape, type MessageShape, toBinary } from "@bufbuild/protobuf";
import { configureTextEncoding, getTextEncoding } from "@bufbuild/protobuf/wire";

import { AdminError } from "./error.js";

/** Throws `invalid` for a value that its field cannot hold. */
export function encode<Schema extends DescMessage>(schema: Schema, fields: MessageInitShape<Schema>): Uint8Array {
  try {
    return toBinary(schema, create(schema, fields));
  } catch (cause) {
    throw new AdminError("invalid", cause instanceof Error ? cause.message : String(cause), cause);
  }
}

/** Keeps a string's leading U+FEFF, with which a key may begin. By default, protobuf-es drops it. */
export function decode<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema> {
  const shared = getTextEncoding();
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  configureTextEncoding({ ...shared, decodeUtf8: (text) => decoder.decode(text) });
  try {
    return fromBinary(schema, bytes);
  } finally {
    // The setting is global, so the application's own copy of protobuf-es uses it too.
    configureTextEncoding(shared);
  }
}
