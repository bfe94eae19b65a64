// Requests fit nginx's default limit of 1 MiB. Under a lower limit a put fails at once.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

import { grpcPass, proxyPass } from "./configurations.mjs";
import { BUCKET, closedPort, deploy } from "./deployment.mjs";
import { assertNoErrors, assertRefusedAtOnce, assertSameBytes } from "./expectations.mjs";
import { call } from "./page-api.mjs";

const MIB = 1024 * 1024;
const SIZES = [MIB - 1, MIB, MIB + 1, 2 * MIB, 3_000_000];
const LOWER_LIMIT = "client_max_body_size 256k;";
/** One request, and a chunked upload. */
const REFUSED_SIZES = [800_000, 3_000_000];

export const scenarios = {
  async "cli-default-limit"(test) {
    const deployment = await deploy(test, { proxy: grpcPass(), advertise: closedPort });
    const cli = deployment.cli();
    for (const size of SIZES) {
      const bytes = randomBytes(size);
      await cli.put(`${BUCKET}/${size}`, bytes);
      assert(bytes.equals(await cli.get(`${BUCKET}/${size}`)), `different bytes at size ${size}`);
    }
    assert.equal(await deployment.nginx.count(/^413 /), 0, "nginx refused a request with 413");
  },
};

export const variants = {
  async "default-limit"(test) {
    const { nginx, openApp, assertStored } = await deploy(test);
    const page = await openApp();
    const files = [
      // The largest possible excess, as the store's very first call.
      { key: "k".repeat(1024), size: MIB, metadata: { note: "é".repeat(1022) } },
      ...SIZES.map((size) => ({ key: `size-${size}`, size })),
      // Small enough to be coalesced, too many for one request.
      ...Array.from({ length: 200 }, (_, index) => ({ key: `small-${index}`, size: 15_000 })),
    ];
    const puts = await call(page, "put", files);
    await assertStored(puts);
    assertSameBytes(await call(page, "get", files), puts);
    const batch = await page.evaluate(async () => {
      const items = Array.from({ length: 30 }, (_, index) => ({
        key: `batch-${index}`,
        body: new Uint8Array(100_000),
      }));
      const results = await globalThis.store.putMany(items);
      return results.map(({ error }, index) => ({ key: items[index].key, error: error?.message }));
    });
    assertNoErrors(batch);
    assert.equal(await nginx.count(/^413 /), 0, "nginx refused a request with 413");
  },

  async "lower-limit"(test) {
    const { nginx, openApp, assertStored } = await deploy(test, { proxy: proxyPass(LOWER_LIMIT) });
    const page = await openApp({ sameOrigin: true });
    for (const size of REFUSED_SIZES) {
      await assertRefusedAtOnce(nginx, 413, async () => (await call(page, "put", [{ key: "large", size }]))[0].error);
    }
    // Each of these fits, so coalescing must not make it fail.
    const files = Array.from({ length: 100 }, (_, index) => ({ key: `small-${index}`, size: 15_000 }));
    await assertStored(await call(page, "put", files));
  },

  async "cli-lower-limit"(test) {
    const deployment = await deploy(test, { proxy: grpcPass(LOWER_LIMIT) });
    const cli = deployment.cli();
    for (const size of REFUSED_SIZES) {
      await assertRefusedAtOnce(deployment.nginx, 413, async () => {
        const { status, stderr } = await cli.attempt("put", `${BUCKET}/large`, await cli.file(randomBytes(size)));
        assert.notEqual(status, 0);
        return stderr;
      });
    }
  },
};
