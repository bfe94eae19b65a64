// Watches, updates, changes of user and write limits, through nginx.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import * as everydayCalls from "./everyday-calls.mjs";
import * as limits from "./limits.mjs";
import * as listings from "./listings.mjs";
import * as users from "./users.mjs";

describeScenarios("watches in Chromium", deploy, {
  ...listings.scenarios,
  ...everydayCalls.scenarios,
  ...users.scenarios,
  ...limits.scenarios,
  ...limits.nodeScenarios,
  ...listings.lastScenarios,
});
