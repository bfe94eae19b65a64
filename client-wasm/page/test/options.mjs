import { resolve } from "node:path";
import { parseArgs } from "node:util";

const USAGE = `usage: node client-wasm/page/test/run.mjs --node BINARY [options]
  --dist            serve dist/ in front of the node, instead of its embedded console
  --full            list 100,000 objects and 5,000 folders, and measure a whole idle minute
  --only SUITES     any of files,photos,access,history,sharing,webhooks,usage,public,cluster,large,package,hook-calls
  --shots FOLDER    save every view in light, dark and phone width
  --keep FOLDER     keep the large bucket there, to fill it only once
  --chromium PATH   default: $CHROMIUM, or the one on the PATH`;

const { values } = parseArgs({
  options: {
    node: { type: "string" },
    dist: { type: "boolean" },
    full: { type: "boolean" },
    only: { type: "string" },
    shots: { type: "string" },
    keep: { type: "string" },
    chromium: { type: "string" },
  },
});
if (values.node === undefined) {
  console.error(USAGE);
  process.exit(2);
}

export const options = { ...values, node: resolve(values.node) };
