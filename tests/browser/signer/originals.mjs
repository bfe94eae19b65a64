// `usePicture` and the Next.js loaders show the formats that nodes cannot resize.

import assert from "node:assert/strict";
import { dirname } from "node:path";

import { publicLoader, signerLoader } from "../../../client-wasm/js/dist/next.js";
import { openPage, photo, require, sharp } from "./deployment.mjs";

const APP = `
  import { createElement as h } from "react";
  import { createRoot } from "react-dom/client";
  import { usePicture } from "./dist/react.js";
  function Picture({ store, object }) {
    const { src, srcSet } = usePicture(store, object, { widths: [100] });
    return src && h("img", { src, srcSet, sizes: "100px" });
  }
  globalThis.show = (store, objects, urls) => createRoot(document.body).render([
    ...objects.map((object) => h(Picture, { store, object })), ...urls.map((src) => h("img", { src })),
  ]);`;

export async function originals(context) {
  const { endpoints, adminKey } = context.cluster;
  const options = { bucket: "public", endpoints, token: adminKey };
  const store = context.cluster.store("", options);
  const [jpeg, svg] = [await photo(), '<svg xmlns="http://www.w3.org/2000/svg" width="320" height="240"/>'];
  const avif = await sharp(jpeg).avif({ effort: 0 }).toBuffer();
  const files = [["a.AVIF", avif, "application/octet-stream"], ["b", avif, "image/avif"], ["c", svg, "image/svg+xml"], ["d.avif", jpeg, "image/jpeg"]];
  const stored = await Promise.all(files.map(([key, body, contentType]) => store.put(key, body, { contentType })));
  const objects = [...stored, "a.AVIF"];
  const signer = await store.signer("");
  const loaders = [(more) => signerLoader(signer, more), (more) => publicLoader({ url: endpoints[0], bucket: "public", sizes: [100], ...more })];
  const urls = loaders.flatMap((loader) => objects.map((object) => loader({ contentType: object.contentType })({ src: object.key ?? object, width: 100 })));

  const page = await openPage(context);
  const stdin = { contents: APP, resolveDir: dirname(require.resolve("./package.json")) };
  await page.addScriptTag({ content: (await require("esbuild").build({ stdin, bundle: true, write: false })).outputFiles[0].text });
  await page.evaluate(async ([options, ...shown]) => globalThis.show(new (await import("/dist/index.js")).Store(options), ...shown), [options, objects, urls]);
  await page.waitForFunction((count) => [...document.images].filter(({ complete }) => complete).length === count, objects.length + urls.length);
  assert.deepEqual(await page.evaluate(() => [...document.images].map(({ naturalWidth }) => naturalWidth)), Array(3).fill([320, 320, 320, 100, 320]).flat());
}
