// A private HLS stream plays in Chromium from a folder's URL, on another origin, and stops when that is revoked.
//
// stream/ is made with:
//   ffmpeg -f lavfi -i testsrc=size=64x36:rate=4:duration=4 -pix_fmt yuv420p -c:v vp9 -g 4 -bitexact -hls_time 1 \
//     -hls_playlist_type vod -hls_segment_type fmp4 -hls_segment_filename video/%d.m4s -hls_base_url video/ index.m3u8

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { launchChromium } from "../../harness/browsers.mjs";
import { Scope } from "../../harness/scope.mjs";
import { SecuredNode } from "../../harness/secured-node.mjs";
import { binary } from "../../harness/settings.mjs";
import { serve } from "../serve.mjs";

const STREAM = new URL("stream/", import.meta.url);
const FOLDER = "users/ann/my film #1/";
const RULES = { allow: [{ prefix: "users/{sub}/", verbs: ["read", "list", "create", "share", "grant"] }] };
const ALL = { seconds: 4, width: 64 };

test("a private HLS stream", async (t) => {
  const scope = Scope.of(t);
  const [node, browser, site] = await Promise.all([SecuredNode.start(scope, binary), launchChromium(scope), serve()]);
  scope.defer(site.close);
  const tokens = [node.adminKey, node.issuer.token("ann"), node.issuer.token("bob")];
  const [admin, ann, bob] = tokens.map((token) => new Store({ bucket: "films", endpoints: node.url, token }));
  await admin.buckets.create("films", RULES);
  for (const name of readdirSync(STREAM, { recursive: true }).filter((path) => path.includes("."))) {
    await ann.put(FOLDER + name, readFileSync(new URL(name, STREAM)));
  }
  const page = await browser.newPage();
  await page.goto(site.url);
  await page.addScriptTag({ path: createRequire(import.meta.url).resolve("hls.js/dist/hls.light.min.js") });
  let halfway;
  await page.exposeFunction("halfway", () => halfway?.());
  const play = (url, action) => {
    halfway = action;
    return page.evaluate(playInPage, `${url}index.m3u8`);
  };

  await t.test("does not play from its plain URL", async () => {
    assert.deepEqual(await play(`${node.url}/o/films/users/ann/my%20film%20%231/`), { seconds: 0, status: 401 });
  });

  await t.test("plays from a folder link until it is revoked", async () => {
    const [kept, revoked] = [await ann.shares.createFolder(FOLDER), await ann.shares.createFolder(FOLDER)];
    assert.deepEqual(await play(revoked.url, () => ann.shares.revoke(revoked.id)), { seconds: 2, status: 401 });
    assert.deepEqual(await play(revoked.url), { seconds: 0, status: 401 });
    assert.deepEqual(await play(kept.url), ALL);
  });

  await t.test("plays from a signer's folder URL until its grant is revoked", async () => {
    const grant = await ann.grants.create(FOLDER, { to: { user: "bob" }, role: "viewer" });
    const url = (await bob.through(grant).signer(FOLDER)).folderUrl(FOLDER);
    assert.deepEqual(await play(url, () => ann.grants.revoke(grant.id)), { seconds: 2, status: 403 });
    assert.deepEqual(await play((await ann.signer("users/ann/")).folderUrl(FOLDER)), ALL);
  });

  await t.test("has an index whose links open its folders and files", async () => {
    const name = "<b>credits & thanks #1.txt";
    await ann.put(FOLDER + name, "Ann");
    await page.goto((await ann.shares.createFolder(FOLDER, { list: true })).url);
    for (const [file, width] of process.env.HOLDFAST_SHOTS ? [["folder-index", 1280], ["folder-index-phone", 390]] : []) {
      await page.setViewportSize({ width, height: 600 });
      await page.screenshot({ path: join(process.env.HOLDFAST_SHOTS, `${file}.png`) });
    }
    assert.equal(await (await fetch(await page.getByRole("link", { name }).evaluate((link) => link.href))).text(), "Ann");
    await page.getByRole("link", { name: "video" }).click();
    await page.getByRole("link", { name: "3.m4s" }).waitFor();
  });
});

/** Resolves at the end, or with the buffered seconds at the first refusal. The third segment waits for playback and `halfway`. */
function playInPage(url) {
  const video = Object.assign(document.createElement("video"), { muted: true, autoplay: true, defaultPlaybackRate: 4 });
  document.body.replaceChildren(video);
  const playing = new Promise((resolve) => video.addEventListener("playing", resolve));
  const player = new Hls({ xhrSetup: (_request, address) => address.endsWith("/2.m4s") && playing.then(() => halfway()) });
  return new Promise((resolve, reject) => {
    video.onended = () => resolve({ seconds: Math.round(video.played.end(0)), width: video.videoWidth });
    player.on(Hls.Events.ERROR, (_name, { response, fatal, error }) => {
      if (response) resolve({ seconds: video.buffered.length && Math.round(video.buffered.end(0)), status: response.code });
      else if (fatal) reject(error);
    });
    player.loadSource(url);
    player.attachMedia(video);
  }).finally(() => player.destroy());
}
