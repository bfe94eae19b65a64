// The gallery's production build and its node, both behind one shaped TCP link.

import { join } from "node:path";

import { build, preview } from "vite";

import { Link } from "../../../tests/harness/link.mjs";
import { ROOT } from "../dev/repository.ts";

/** Unshaped until a direction's `bitsPerSecond` is set. Tokens bypass the link, like those of a real provider. */
export async function openSlowSite(nodeUrl, folder) {
  const releases = [];
  const scope = { defer: (release) => releases.push(release) };
  const node = await Link.open(scope, Number(new URL(nodeUrl).port));

  const config = {
    root: ROOT,
    define: { "import.meta.env.VITE_HOLDFAST_URL": JSON.stringify(node.url), "import.meta.env.VITE_BEHIND_PROXY": '"true"' },
    build: { outDir: join(folder, "site") },
    preview: { host: "127.0.0.1", port: 0 },
  };
  // The development server has set it to "development", which would choose React's debug build.
  const mode = process.env.NODE_ENV;
  process.env.NODE_ENV = "production";
  await build(config).finally(() => Object.assign(process.env, { NODE_ENV: mode }));
  const server = await preview(config);
  const site = Object.assign(await Link.open(scope, server.httpServer.address().port), { up: node.up, down: node.down });

  return {
    url: String(site.url),
    up: node.up,
    down: node.down,
    async close() {
      for (const release of releases) release();
      await server.close();
    },
  };
}
