// One version of Holdfast: its binary and its npm package.

import { cp, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { Cli } from "../harness/cli.mjs";

export const BUCKET = "upgrade";

/** Works on copies, so a rebuild during the run changes nothing. */
export async function installVersion(scope, name, source) {
  const folder = join(scope.folder, name);
  const binary = join(folder, "node");
  await cp(source.packageFolder, folder, { recursive: true, dereference: true });
  await cp(source.binary, binary, { dereference: true });
  await writeFile(join(folder, "package.json"), '{ "type": "module" }');
  const { Store } = await import(pathToFileURL(join(folder, "inline.js")));
  const urls = (nodes) => nodes.map(({ url }) => url);
  const clients = ({ token, tokenFile }) => ({
    name,
    binary,
    cli: (nodes) => new Cli(scope, binary, urls(nodes).join(","), tokenFile ? [`--token-file=${tokenFile}`] : []),
    store: (nodes, options) => new Store({ bucket: BUCKET, endpoints: urls(nodes), token, ...options }),
    /** The same version, whose package sends `token` and whose CLI reads `tokenFile`. */
    signedIn: clients,
  });
  return clients({});
}
