// Signers, signed links, share links, videos and on-demand loading, in Chromium against three secured nodes. Exits with 1
// if any scenario fails.

import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { Results } from "./harness/scenarios.mjs";
import { Scope } from "./harness/scope.mjs";
import { deploy } from "./signer/deployment.mjs";
import { issuers, publicPictures, shareLinks, signedLinks } from "./signer/links.mjs";
import { failingParts, pageBytes } from "./signer/parts.mjs";
import { editedUrls, manual, renewal, thumbnails } from "./signer/signers.mjs";
import { expiredVideo, killedNode } from "./signer/video.mjs";
import { launchChromium } from "./watch/browsers.mjs";

const SCENARIO_TIMEOUT_MS = 300_000;
/** The scenarios of a group run at once. The last one kills a node. */
const GROUPS = [
  { thumbnails, manual, "edited-urls": editedUrls, "signed-links": signedLinks, "share-links": shareLinks, issuers },
  { renewal, "public-pictures": publicPictures, "page-bytes": pageBytes, "failing-parts": failingParts, "expired-video": expiredVideo },
  { "killed-node": killedNode },
];

const { values: options, positionals } = parseArgs({ allowPositionals: true, options: { node: { type: "string" } } });
const names = GROUPS.flatMap(Object.keys);
if (!options.node || positionals.some((name) => !names.includes(name))) {
  console.error(`usage: node signer.mjs --node <binary> [scenario...]\nscenarios: ${names.join(" ")}`);
  process.exit(1);
}

const [scope, results] = [new Scope(), new Results()];
const [browser, cluster] = await Promise.all([launchChromium(scope), deploy(scope, resolve(options.node))]);
for (const group of GROUPS) {
  const selected = Object.entries(group).filter(([name]) => positionals.length === 0 || positionals.includes(name));
  await Promise.all(selected.map(([name, scenario]) => results.run(name, SCENARIO_TIMEOUT_MS, (test) => scenario({ ...test, browser, cluster }))));
}
await scope.close();
results.exit("signer");
