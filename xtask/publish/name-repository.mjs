// Writes the `repository` field into npm manifests, before `cargo xtask dist` packs them.
//
// usage: node xtask/publish/name-repository.mjs MANIFEST...

import { readFileSync, writeFileSync } from "node:fs";

import { repositoryUrl } from "./repository.mjs";

const url = repositoryUrl();
if (!url) throw new Error("GITHUB_SERVER_URL and GITHUB_REPOSITORY must be set");
for (const file of process.argv.slice(2)) {
  const manifest = { ...JSON.parse(readFileSync(file, "utf8")), repository: { type: "git", url } };
  writeFileSync(file, `${JSON.stringify(manifest, null, 2)}\n`);
}
