/** Type checks that also hold for values from another realm, such as an iframe or a `vm` context, where `instanceof` fails. */

/** A File or any other Blob. */
export function isBlob(value: unknown): value is Blob {
  return value instanceof Blob || hasTag(value, "Blob") || isFile(value);
}

export function isFile(value: unknown): value is File {
  return hasTag(value, "File");
}

export function isArrayBuffer(value: unknown): value is ArrayBuffer {
  return hasTag(value, "ArrayBuffer");
}

export function isUint8Array(value: unknown): value is Uint8Array {
  return hasTag(value, "Uint8Array");
}

export function isStream(value: unknown): value is ReadableStream<Uint8Array> {
  return hasTag(value, "ReadableStream");
}

export function isDate(value: unknown): value is Date {
  return hasTag(value, "Date");
}

export function isMap(value: unknown): value is ReadonlyMap<unknown, unknown> {
  return hasTag(value, "Map");
}

/** The built-in type, such as `Object`, `Array` or `Promise`. */
export function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

function hasTag(value: unknown, tag: string): boolean {
  return tagOf(value) === tag;
}
