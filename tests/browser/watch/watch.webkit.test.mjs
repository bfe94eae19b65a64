// The browser scenarios of watch.test.mjs in WebKit.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { launchWebKit } from "../../harness/webkit.mjs";
import { deploy } from "./deployment.mjs";
import * as everydayCalls from "./everyday-calls.mjs";
import * as limits from "./limits.mjs";
import * as listings from "./listings.mjs";
import * as users from "./users.mjs";

describeScenarios("watches in WebKit", (scope) => deploy(scope, launchWebKit), {
  ...listings.scenarios,
  ...everydayCalls.scenarios,
  ...users.scenarios,
  ...limits.scenarios,
  ...listings.lastScenarios,
});
