/** Fills a user's folder with many photos, and measures a visit that scrolls through all of them. */

import assert from "node:assert/strict";

import type { Page } from "playwright-core";

import type { LocalStack } from "../dev/local-stack.ts";
import { loaded } from "./browser.ts";
import { landscape } from "./photos.ts";

const SCENES = 13;
const WIDTH = 1600;

/** Resolves to the names, oldest first, and the total size. */
export async function fillLibrary({ nodeUrl, tokenUrl }: LocalStack, user: string, count: number) {
  const token = await (await fetch(`${tokenUrl}?user=${user}`, { method: "POST" })).text();
  const scenes = await Promise.all(Array.from({ length: SCENES }, (_, seed) => landscape(seed, WIDTH)));
  const names = Array.from({ length: count }, (_, number) => `IMG_${1000 + number}.jpg`);
  let bytes = 0;
  for (const [number, name] of names.entries()) {
    // The name makes each content unique, so the node resizes every photo.
    const body = new Blob([new Uint8Array(scenes[number % SCENES] ?? []), name], { type: "image/jpeg" });
    const response = await fetch(`${nodeUrl}/o/gallery/users/${user}/${name}`, { method: "PUT", headers: { authorization: `Bearer ${token}` }, body });
    assert(response.ok, await response.text());
    bytes += body.size;
  }
  return { names, bytes };
}

/** Fails unless all `count` thumbnails load. `fetched` counts those that the browser's cache did not answer. */
export async function visitLibrary(page: Page, link: { readonly bytes: number }, count: number, enter: () => Promise<unknown>) {
  const network = await page.context().newCDPSession(page);
  await network.send("Network.enable");
  const images = new Set<string>();
  /** Bytes from the network: 0 for a cache hit, and the headers of a 304. */
  const sizes = new Map<string, number>();
  network.on("Network.requestWillBeSent", ({ requestId, request }) => request.url.includes("/o/") && images.add(requestId));
  network.on("Network.loadingFinished", ({ requestId, encodedDataLength }) => sizes.set(requestId, encodedDataLength));

  const [startMs, startBytes] = [performance.now(), link.bytes];
  const seconds = (): string => `${((performance.now() - startMs) / 1000).toFixed(1)} s`;
  await enter();
  const cards = page.locator("#files li");
  await cards.nth(count - 1).locator("img").waitFor({ state: "attached" });
  await loaded(cards.first().locator("img"));
  const first = seconds();
  const urls = await page.locator("#files img").evaluateAll(async (all: HTMLImageElement[]) => {
    for (const image of all) {
      if (!image.complete) {
        image.scrollIntoView({ block: "center" });
        await new Promise((resolve) => Object.assign(image, { onload: resolve, onerror: resolve }));
      }
    }
    return all.filter((image) => image.naturalWidth > 0).map((image) => image.currentSrc);
  });
  assert.equal(new Set(urls).size, count, "thumbnails that loaded");
  const [bytes, all] = [link.bytes - startBytes, seconds()];
  await network.detach();

  const fetched = [...images].filter((id) => sizes.get(id)).length;
  const imageBytes = [...images].reduce((sum, id) => sum + (sizes.get(id) ?? 0), 0);
  return { urls, bytes, fetched, imageBytes, summary: `${bytes} bytes, ${fetched} images fetched, the first after ${first}, all after ${all}` };
}
