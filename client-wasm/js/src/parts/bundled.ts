/** All parts, for entries that are one file. */

import * as calls from "./calls.js";
import * as engine from "./engine.js";
import * as large from "./large.js";
import type { PartSources } from "./loader.js";
import * as urls from "./urls.js";
import * as versions from "./versions.js";
import * as watch from "./watch.js";

export const BUNDLED: PartSources = {
  calls: { module: calls }, engine: { module: engine }, large: { module: large }, urls: { module: urls },
  versions: { module: versions }, watch: { module: watch },
};
