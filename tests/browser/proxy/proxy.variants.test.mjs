// Further proxy configurations, in front of three nodes.

import { describeScenarios } from "../../harness/scenarios.mjs";
import * as addresses from "./addresses.mjs";
import * as authentication from "./authentication.mjs";
import * as bodyLimits from "./body-limits.mjs";
import { shareBrowser } from "./deployment.mjs";
import * as headers from "./headers.mjs";
import * as recipe from "./recipe.mjs";

describeScenarios("proxies", (scope) => shareBrowser(scope, true), {
  ...bodyLimits.variants,
  ...authentication.variants,
  ...addresses.variants,
  ...headers.variants,
  ...recipe.variants,
});
