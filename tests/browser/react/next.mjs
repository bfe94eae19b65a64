// The loaders of `holdfast/next`, called as Next.js calls them. The route `next` of tests/install runs Next.js itself.

import assert from "node:assert/strict";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { publicLoader, signerLoader } from "../../../client-wasm/js/dist/next.js";
import { photo, sharp } from "./deployment.mjs";

/** The defaults of `imageSizes` and `deviceSizes` in Next.js 16. */
const NEXT_WIDTHS = [32, 48, 64, 96, 128, 256, 384, 640, 750, 828, 1080, 1200, 1920, 2048, 3840];

async function sizeAt(url) {
  const response = await fetch(url, { headers: { accept: "image/webp" } });
  const bytes = Buffer.from(await response.arrayBuffer());
  assert.equal(response.status, 200, `${url}: ${bytes}`);
  const { width, height, format } = await sharp(bytes).metadata();
  assert.equal(format, "webp");
  return [width, height];
}

export const scenarios = {
  async "next-public"({ node, adminOf }) {
    const [admin, src] = [adminOf("site"), "cats/tom & jerry?#1.jpg"];
    await admin.buckets.create("site", { publicRead: true });
    const { version } = await admin.put(src, await photo("teal", 2400, 60));
    const loader = publicLoader({ url: `${node.url}/`, bucket: "site" });
    const widths = [];
    for (const width of NEXT_WIDTHS) widths.push((await sizeAt(loader({ src, width, quality: 75 })))[0]);
    assert.deepEqual(widths, [64, 64, 64, 128, 128, 256, 400, 640, 800, 1200, 1200, 1200, 2048, 2048, 2048]);
    assert.equal((await sizeAt(loader({ src, width: 150 })))[0], 200);
    assert.equal((await sizeAt(loader({ src, width: 1500 })))[0], 1600);

    await admin.buckets.configure("site", { publicRead: true, imageSizes: [900, 300] });
    const pinned = publicLoader({ url: new URL(node.url), bucket: "site", sizes: [900, 300], version })({ src, width: 256 });
    assert.equal((await sizeAt(pinned))[0], 300);
    assert.match((await fetch(pinned)).headers.get("cache-control"), /immutable/);

    await admin.put("logo.svg", "<svg/>");
    assert.equal(await (await fetch(loader({ src: "logo.svg", width: 64 }))).text(), "<svg/>");
    assert.equal(loader({ src: "/_next/static/media/a.png", width: 64 }), "/_next/static/media/a.png");
    assert.throws(() => publicLoader({ url: undefined, bucket: "site" }), /url must be/);
    assert.throws(() => publicLoader({ url: node.url, bucket: "site", sizes: ["400x300"] }), /sizes must be/);
  },

  async "next-private"({ node, admin, ann }) {
    const { key: src, version } = await admin.put(`${ann.folder}a.jpg`, await photo());
    const signer = await new Store({ bucket: admin.bucket, endpoints: node.url, token: ann.token }).signer(ann.folder);
    assert.deepEqual(await sizeAt(signerLoader(signer)({ src, width: 384, quality: 75 })), [384, 288]);
    assert.deepEqual(await sizeAt(signerLoader(signer, { version, aspectRatio: 2 })({ src, width: 96 })), [96, 48]);
    assert.deepEqual(await sizeAt(signerLoader(signer)({ src, width: 5000 })), [1200, 900]);
    assert.match(signerLoader(signer, { aspectRatio: 0.5 })({ src, width: 3840 }), /width=2048&height=4096/);
    assert.throws(() => signerLoader(undefined), /needs a signer/);
  },
};
