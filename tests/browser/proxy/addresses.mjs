// One public address in front of private nodes, at the root or under a path.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

import { Link } from "../../harness/link.mjs";
import { serve } from "../serve.mjs";
import { proxyPass, recipe } from "./configurations.mjs";
import { BUCKET, closedPort, deploy } from "./deployment.mjs";
import { assertSameBytes } from "./expectations.mjs";
import { call } from "./page-api.mjs";

/** Enough keys that every node leads some of them. */
const FILES = Array.from({ length: 24 }, (_, index) => ({ key: `key-${index}`, size: 100 }));
const LARGE = { key: "large", size: 3_000_000 };

export const scenarios = {
  "private-addresses": async (test) => usePublicAddress(await deploy(test, { advertise: closedPort, isCluster: true }), FILES),

  async "cli-endpoints-only-under-prefix"(test) {
    const decoy = await openDecoy(test.scope);
    const deployment = await deploy(test, { proxy: recipe("grpc"), prefix: "/storage", advertise: () => decoy.url });
    const setupBytes = decoy.up.bytes;
    const cli = deployment.cli("--endpoints-only");
    const bytes = randomBytes(LARGE.size);
    await cli.put(`${BUCKET}/large`, bytes);
    assert(bytes.equals(await cli.get(`${BUCKET}/large`)));
    assert.equal(await deployment.nginx.count(/ POST (?!\/storage\/)/), 0, "a request left the prefix");
    assert.equal(decoy.up.bytes, setupBytes, "the client contacted an advertised address");
  },
};

export const variants = {
  async "endpoints-only"(test) {
    const decoy = await openDecoy(test.scope);
    const deployment = await deploy(test, { advertise: () => decoy.url });
    const setupBytes = decoy.up.bytes;
    await usePublicAddress(deployment, [...FILES, LARGE], { endpointsOnly: true });
    assert.equal(decoy.up.bytes, setupBytes, "the client contacted an advertised address");
  },

  async prefix(test) {
    const deployment = await deploy(test, { proxy: proxyPass("", "/storage"), prefix: "/storage" });
    await usePublicAddress(deployment, [...FILES, LARGE]);
    await useConsole(deployment);
    assert.equal(await deployment.nginx.count(/^\d+ \w+ (?!\/storage\/|\/app\/)/), 0, "a request left the prefix");
  },
};

/** An address that accepts connections and counts the bytes sent to it. */
async function openDecoy(scope) {
  const site = await serve();
  scope.defer(site.close);
  return Link.open(scope, Number(new URL(site.url).port));
}

async function usePublicAddress({ url, openApp, assertStored }, files, options) {
  const puts = await call(await openApp(options), "put", files);
  await assertStored(puts);
  // A new store has not yet seen the advertised addresses fail.
  const page = await openApp(options);
  const urls = await page.evaluate(async () => {
    const found = [];
    for await (const { key } of globalThis.store.list("")) found.push(await globalThis.store.url(key));
    return found;
  });
  assert.deepEqual(urls, files.map(({ key }) => `${url}/o/${BUCKET}/${key}`).sort());
  assertSameBytes(await call(page, "getByUrl", files), puts);
  assertSameBytes(await call(page, "get", files), puts);
}

async function useConsole({ url, nodes, visit }) {
  const page = await visit(`${url}/#/cluster`);
  await page.getByText(`${nodes.length} of ${nodes.length}`, { exact: true }).waitFor();
  await page.goto(`${url}/#/files/pictures`);
  await page.getByLabel("Files to upload").setInputFiles({ name: "picture.png", mimeType: "image/png", buffer: await page.screenshot() });
  await page.getByRole("gridcell", { name: "picture.png", exact: true }).click();
  await page.getByAltText("picture.png").evaluate((image) => image.decode());
}
