// The browser scenarios of watch.test.mjs in Firefox.

import { launchFirefox } from "../../harness/browsers.mjs";
import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import * as everydayCalls from "./everyday-calls.mjs";
import * as limits from "./limits.mjs";
import * as listings from "./listings.mjs";
import * as users from "./users.mjs";

describeScenarios("watches in Firefox", (scope) => deploy(scope, launchFirefox), {
  ...listings.scenarios,
  ...everydayCalls.scenarios,
  ...users.scenarios,
  ...limits.scenarios,
  ...listings.lastScenarios,
});
