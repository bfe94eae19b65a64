import assert from "node:assert/strict";
import { test } from "node:test";

import { CoreHandle } from "./core-host.js";
import { decodeFault, decodeHead, decodeList } from "./first-replies.js";
import { preload } from "./inline.js";
import { encodeList } from "./list.js";
import { readFault, readHead, readList } from "./messages.js";
import { encode, type Field } from "./protobuf.js";
import { times } from "./test-bed.js";
import { checkKey } from "./url-query.js";

const CASES = 1_000;
const PIECES = ["", "a", "/", ".", "..", "__proto__", "owner", "1", "\ufeff", "é", "😀", '"', "\\", "\n", "\0", "\u0085", "\u2028", "€".repeat(110)];

await preload();
const handle = new CoreHandle(["http://127.0.0.1:1"]);

let seed = 1;
function below(limit: number): number {
  seed = (seed * 48_271) % 2_147_483_647;
  return seed % limit;
}
const oneOf = <T>(values: readonly T[]): T => values[below(values.length)] as T;
const word = (): string => times(below(4), () => oneOf(PIECES)).join("");
const whole = (): number => 2 ** below(54) - 1;

/** Each field occurs up to twice, in any order, among fields of a later version. */
function message(fields: Record<number, () => Field[1]>, ...required: Field[]): Uint8Array {
  const all = [...required];
  for (const [number, value] of Object.entries({ ...fields, 20: word, 300: whole })) {
    times(below(3), () => all.splice(below(all.length + 1), 0, [Number(number), value()]));
  }
  return encode(all);
}
const entry = (): Uint8Array => message({ 1: word, 2: word });
const info = (): Uint8Array =>
  message({ 1: word, 2: word, 3: whole, 4: word, 5: entry, 7: whole, 8: entry, 9: entry }, [6, Uint8Array.from(times(32, () => below(256)))]);

function attempted<T>(action: () => T, onError = (_: Error): string => "refused"): T | string {
  try {
    return action();
  } catch (error) {
    return onError(error as Error);
  }
}

for (const [name, ours, cores] of [["listings", decodeList, readList], ["heads", decodeHead, readHead]] as const) {
  test(`${name} decode as in the core, whole or truncated`, () => {
    times(CASES, () => {
      const bytes = message({ 1: info, 2: word, 3: word }, [1, info()]);
      assert.deepEqual(ours(bytes), cores(handle, bytes));
      for (const broken of [bytes.subarray(0, below(bytes.length)), encode([[1, entry()]])]) {
        assert.deepEqual(attempted(() => ours(broken)), attempted(() => cores(handle, broken)));
      }
    });
  });
}

test("the errors of reads decode as in the core", () => {
  const codes = "not-found invalid too-large unavailable timeout overloaded disk-full integrity internal unauthenticated forbidden quota-exceeded network later";
  const detail = (): Uint8Array => message({ 1: () => oneOf(codes.split(" ")), 2: word, 5: whole });
  times(CASES, () => {
    const status = message({ 1: whole, 2: word, 3: () => message({ 1: word, 2: detail }) });
    assert.deepEqual(decodeFault(status), readFault(handle, status));
  });
});

test("listings are requested as by the core", () => {
  times(CASES, () => {
    const [scope, cursor, pageSize] = [["b", word(), word()] as const, word(), oneOf([whole(), 0, -1, 1.5, Number.NaN])];
    assert.deepEqual(encodeList(scope, cursor, pageSize), handle.use((core) => core.listRequest(...scope, cursor, pageSize)));
  });
});

test("the keys of URLs are refused as by the core", () => {
  for (const key of [...times(CASES, word), "é".repeat(512), `${"é".repeat(512)}a`]) {
    assert.equal(attempted(() => checkKey(key), String), attempted(() => void handle.use((core) => core.headRequest("b", key)), String), key);
  }
});
