/** The part of protobuf that first reads and the smaller services need. The wasm core encodes all other messages. */

import { concatenated } from "./buffers.js";
import { NotAReplyError } from "./grpc-web.js";

/** A field's number and value. Numbers are unsigned safe integers. */
export type Field = readonly [number, number | string | Uint8Array];

const VARINT = 0;
const DELIMITED = 2;
/** Sizes of the fixed-width wire types. */
const FIXED_BYTES: Readonly<Record<number, number>> = { 1: 8, 5: 4 };

let decoder: TextDecoder;

/** Encodes the fields in the order given. */
export function encode(fields: readonly Field[]): Uint8Array {
  return concatenated(fields.flatMap(([field, value]) => {
    if (typeof value === "number") {
      return [varints(field * 8 + VARINT, value)];
    }
    const bytes = typeof value === "string" ? new TextEncoder().encode(value) : value;
    return [varints(field * 8 + DELIMITED, bytes.byteLength), bytes];
  }));
}

function varints(...values: number[]): Uint8Array {
  const varint = (value: number): number[] => (value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))]);
  return new Uint8Array(values.flatMap(varint));
}

/** A decoded message. Absent fields have protobuf's defaults. */
export class Message {
  readonly #numbers = new Map<number, number>();
  readonly #bytes: (readonly [number, Uint8Array])[] = [];

  /** Throws {@link NotAReplyError} for malformed bytes. */
  constructor(bytes: Uint8Array) {
    let at = 0;
    const take = (length = Infinity): Uint8Array => {
      at += length;
      if (!(at <= bytes.byteLength)) {
        throw new NotAReplyError("a malformed protobuf message");
      }
      return bytes.subarray(at - length, at);
    };
    const varint = (): number => {
      for (let value = 0, scale = 1; ; scale *= 128) {
        const [byte = 0] = take(1);
        value += (byte % 128) * scale;
        if (byte < 128) {
          return value;
        }
      }
    };
    while (at < bytes.byteLength) {
      const tag = varint();
      const [field, type] = [tag >>> 3, tag % 8];
      if (type === VARINT) {
        this.#numbers.set(field, varint());
      } else {
        this.#bytes.push([field, take(type === DELIMITED ? varint() : FIXED_BYTES[type])]);
      }
    }
  }

  number(field: number): number {
    return this.#numbers.get(field) ?? 0;
  }

  /** For a field that is declared `optional`. */
  optionalNumber(field: number): number | undefined {
    return this.#numbers.get(field);
  }

  text(field: number): string {
    return this.texts(field).at(-1) ?? "";
  }

  texts(field: number): string[] {
    // A key may begin with U+FEFF.
    decoder ??= new TextDecoder("utf-8", { ignoreBOM: true });
    return this.repeated(field).map((bytes) => decoder.decode(bytes));
  }

  repeated(field: number): Uint8Array[] {
    return this.#bytes.filter(([number]) => number === field).map(([, value]) => value);
  }
}
