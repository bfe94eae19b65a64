import assert from "node:assert/strict";
import { test } from "node:test";

import { answer } from "./canned-replies.js";
import { TestBed } from "./test-bed.js";

test("a renewal takes a shorter term, but not the previous window's key", async (context) => {
  const bed = await TestBed.start(context, 1);
  let term = { expiresMs: 9_000_000, renewInMs: 900_000 };
  bed.intercept = ({ method, forward }) => (method === "CreateSigner" ? answer([1, "grant"], [3, term.expiresMs], [4, term.renewInMs]) : forward());
  const signer = await bed.store().signer("");
  term = { expiresMs: 8_100_000, renewInMs: 50 };
  await signer.renew();
  assert.equal(signer.expires.getTime(), 9_000_000);
  term = { expiresMs: 4_500_000, renewInMs: 900_000 };
  await signer.renew();
  assert.equal(signer.expires.getTime(), 4_500_000);
});
