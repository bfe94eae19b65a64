// keepPlaying with a real video: its URL expires, or its node is killed, and then the viewer seeks.

import assert from "node:assert/strict";

import { until } from "../../harness/wait.mjs";
import { openPage, statusOf } from "./deployment.mjs";
import { WIDTH, webm } from "./webm.mjs";

const SECONDS = 300;
const WAIT = { timeout: 120_000 };

export async function expiredVideo(test) {
  const page = await startVideo(test, "jim", "3s");
  await page.evaluate(() => video.pause());
  await seek(page, 150, await expiredUrl(page));
  assert.deepEqual(await page.evaluate(() => [video.paused, video.currentTime, video.playbackRate]), [true, 150, 1.5]);

  // This time the first answers of the application's function are of no use.
  const expired = await expiredUrl(page);
  await page.evaluate((expired) => {
    setbacks.push(() => Promise.reject(new Error("no URL yet")), () => `${expired}&download`);
    video.autoplay = false;
    video.play().catch(() => undefined);
  }, expired);
  await seek(page, 280, expired);
  await page.waitForFunction(() => video.currentTime > 280.5 && !video.paused && video.playbackRate === 1.5, null, WAIT);
}

export async function killedNode(test) {
  const page = await startVideo(test, "kim", "1h");
  const before = await page.evaluate(() => Object.assign(video, { autoplay: false }).src);
  const node = test.cluster.nodes.find(({ url }) => before.startsWith(`${url}/`));
  node.signal("SIGKILL");
  await until("the node is dead", () => statusOf(`${node.url}/readyz`).then(() => false, () => true));
  const started = performance.now();
  await seek(page, 250, before);
  await page.waitForFunction(() => video.currentTime > 250.5 && !video.paused, null, WAIT);
  assert(!(await page.evaluate(() => video.src)).startsWith(`${node.url}/`));
  test.note(`playing again ${((performance.now() - started) / 1000).toFixed(1)} s after the seek`);
}

/** Resolves once it plays. */
async function startVideo(test, user, expiresIn) {
  const { key } = await test.cluster.store(user).put(`users/${user}/film.webm`, await webm(SECONDS));
  const page = await openPage(test);
  await page.evaluate(async ([options, key, expiresIn]) => {
    const { keepPlaying, Store } = await import("/dist/browser.js");
    const store = new Store(options);
    globalThis.video = Object.assign(document.createElement("video"), { muted: true, autoplay: true });
    document.body.append(video);
    globalThis.setbacks = [];
    keepPlaying(video, () => setbacks.shift()?.() ?? store.signedUrl(key, { expiresIn }));
  }, [test.cluster.optionsOf(user), key, expiresIn]);
  await page.waitForFunction(() => video.currentTime > 0, null, WAIT);
  assert.deepEqual(await page.evaluate(() => [video.duration, video.videoWidth]), [SECONDS, WIDTH]);
  await page.evaluate(() => Object.assign(video, { playbackRate: 1.5 }).playbackRate);
  return page;
}

/** Waits until the video's URL has expired. */
async function expiredUrl(page) {
  const url = await page.evaluate(() => video.src);
  await until("the URL has expired", async () => (await statusOf(url, { method: "HEAD" })) !== 200);
  return url;
}

/** Resolves when the frame there has come from another URL than `dead`. */
async function seek(page, seconds, dead) {
  await page.evaluate((currentTime) => Object.assign(video, { currentTime }).currentTime, seconds);
  await page.waitForFunction(([dead, seconds]) => video.src !== dead && video.readyState >= 2 && !video.seeking && video.currentTime >= seconds, [dead, seconds], WAIT);
}
