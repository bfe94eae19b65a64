// Chromium and the CLI behind a real nginx or Caddy.

import { describeScenarios } from "../../harness/scenarios.mjs";
import * as addresses from "./addresses.mjs";
import * as authentication from "./authentication.mjs";
import * as bodyLimits from "./body-limits.mjs";
import { shareBrowser } from "./deployment.mjs";
import * as headers from "./headers.mjs";
import * as recipe from "./recipe.mjs";

describeScenarios("proxies", shareBrowser, {
  ...bodyLimits.scenarios,
  ...authentication.scenarios,
  ...addresses.scenarios,
  ...headers.scenarios,
  ...recipe.scenarios,
}, { concurrency: 2 });
