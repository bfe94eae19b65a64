import assert from "node:assert/strict";
import { test } from "node:test";

import { secondsOf } from "./duration.js";
import { Store, type UrlOptions } from "./inline.js";
import { TestBed } from "./test-bed.js";

const PUBLIC = { bucket: "b", endpoints: "http://127.0.0.1:1", publicUrl: "https://cdn.test/files/" };

test("equal options give equal URLs, at the public address", async () => {
  const store = new Store(PUBLIC);
  const url = await store.url("a b", { format: "png", download: "x y", quality: 7, fit: "contain", height: 2, width: 1, version: '"1-a"' });
  assert.equal(url, "https://cdn.test/files/o/b/a%20b?version=1-a&width=1&height=2&fit=contain&quality=7&format=png&download=x%20y");
  assert.equal(await store.url("k", { version: null, width: undefined, download: false }), "https://cdn.test/files/o/b/k");
});

test("a srcset keeps the aspect ratio and the object's version", async () => {
  const candidate = (width: number, height: number) => `https://cdn.test/files/o/b/a%2Cb?version=v&width=${width}&height=${height}&format=auto ${width}w`;
  const srcset = await new Store(PUBLIC).srcset({ key: "a,b", version: "v" }, [1, 400, 400], { width: 16, height: 3 });
  assert.equal(srcset, `${candidate(1, 1)}, ${candidate(400, 75)}`);
});

test("bad image options are refused by name, and nothing is sent", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = bed.store();
  const bad = { width: [0, -1, 1.5, Number.NaN, 4_097, "400"], height: [Infinity], quality: [0, 101], fit: ["fill"], format: ["jpg", ""] };
  for (const [name, values] of Object.entries(bad)) {
    for (const options of values.map((value): UrlOptions => ({ [name]: value }))) {
      for (const call of [() => store.url("k", options), () => store.signedUrl("k", options), () => store.srcset("k", [1], options)]) {
        await assert.rejects(call, { code: "invalid", message: new RegExp(`^${name} must be`) });
      }
    }
  }
  for (const widths of [[], [0], [Number.NaN], [undefined], "400", Array(65).fill(1)]) {
    await assert.rejects(store.srcset("k", widths as number[]), { code: "invalid", message: /width/ });
  }
  await assert.rejects(store.srcset("k", [400], { height: 300 }), { code: "invalid", message: /aspect ratio/ });
  assert.equal(bed.requests.length, 0);
});

test("publicUrl must be one address without a query", () => {
  for (const publicUrl of ["cdn.test", "ftp://cdn.test", "//cdn.test", "https://cdn.test/?a", "https://cdn.test#a", "https://a.test,https://b.test"]) {
    assert.throws(() => new Store({ ...PUBLIC, publicUrl }), { code: "invalid", message: /^publicUrl/ });
  }
});

test("durations have units, and numbers are milliseconds", (context) => {
  const warn = context.mock.method(console, "warn", () => undefined);
  const seconds = (duration: number | string, option = "a") => secondsOf(duration, option, 7);
  assert.deepEqual(["1s", "1500ms", "90s", "15m", "1.1h", "7d", 60_000, 90_000, 86_400_000, "600000"].map((each) => seconds(each)), [1, 2, 90, 900, 3_960, 604_800, 60, 90, 86_400, 600]);
  for (const bad of [0, 999, -1, Number.NaN, Infinity, "", "0s", "8d", "1w", "1H", "1h30m", "-1h"]) {
    assert.throws(() => seconds(bad), { code: "invalid", message: /^a must be/ });
  }
  assert.equal(warn.mock.callCount(), 0);
  assert.deepEqual([seconds(3_600), seconds(3_600), seconds(86_400, "b"), seconds(604_800, "c")], [4, 4, 87, 605]);
  assert.equal(warn.mock.callCount(), 3);
  assert.match(warn.mock.calls[0]?.arguments[0], /3600 means 3.6 s. Write "3600s"/);
});

test("a node that lacks signers and share links is named as too old", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  bed.intercept = ({ method, forward }) =>
    (method === "Topology" ? forward() : new Response(null, { headers: { "content-type": "application/grpc-web+proto", "grpc-status": "12" } }));
  for (const call of [() => store.signer(""), () => store.shares.create("k"), () => store.shares.list(), () => store.shares.revoke("id")]) {
    await assert.rejects(call, { code: "invalid", message: /too old/ });
  }
});
