// Bundles test pages and the manual's examples against the built package, as an application's bundler would.

import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { snippets } from "../../docs/markdown.mjs";

export const PACKAGE = fileURLToPath(new URL("../../../client-wasm/js/", import.meta.url));
export const require = createRequire(join(PACKAGE, "package.json"));

const [album] = snippets("docs/react.md", "A photo album", ["tsx"]);
const [download] = snippets("docs/react.md", "Pictures", ["tsx"]);
const [people] = snippets("docs/react.md", "Sharing and history", ["tsx"]);
const [, files] = snippets("docs/react.md", "A first listing from the server", ["tsx", "tsx"]);
const [, dashboard] = snippets("docs/uppy.md", "Upload with the Dashboard", ["sh", "js"]);
const [photoUploader] = snippets("docs/uppy.md", "Options", ["ts"]);
/** Imported as `manual:NAME`. */
export const EXAMPLES = { album, download, people, files, dashboard, "photo-uploader": photoUploader };

/** Resolves to the script and the style sheet of `entry`, a file beside this one. */
export async function bundle(entry, { react = 19, platform = "browser" } = {}) {
  const { outputFiles } = await require("esbuild").build({
    entryPoints: [fileURLToPath(new URL(entry, import.meta.url))],
    absWorkingDir: PACKAGE,
    nodePaths: [join(PACKAGE, "node_modules")],
    alias: react === 18 ? { react: "react-18", "react-dom": "react-dom-18" } : {},
    define: { "process.env.NODE_ENV": '"development"' },
    bundle: true,
    write: false,
    outdir: "out",
    jsx: "automatic",
    format: platform === "node" ? "cjs" : "esm",
    platform,
    logLevel: "error",
    plugins: [{
      name: "holdfast",
      setup(build) {
        build.onResolve({ filter: /^holdfast$/ }, () => ({ path: "/dist/browser.js", external: true }));
        build.onResolve({ filter: /^holdfast\// }, ({ path }) => ({ path: require.resolve(path) }));
        build.onResolve({ filter: /^manual:/ }, ({ path }) => ({ path: path.slice("manual:".length), namespace: "manual" }));
        build.onLoad({ filter: /./, namespace: "manual" }, ({ path }) => ({ contents: EXAMPLES[path], loader: "tsx", resolveDir: PACKAGE }));
      },
    }],
  });
  const text = (extension) => outputFiles.find(({ path }) => path.endsWith(extension))?.text ?? "";
  return { script: text(".js"), style: text(".css") };
}
