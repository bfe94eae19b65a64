// Thousands of calls through nginx.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { shareBrowser } from "./deployment.mjs";
import * as manyCalls from "./many-calls.mjs";

describeScenarios("proxies", (scope) => shareBrowser(scope, true), manyCalls.scenarios);
