// Pages wait while offline, report progress, and share connections between tabs.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import * as outages from "./outages.mjs";
import * as progress from "./progress.mjs";
import * as tabs from "./tabs.mjs";

describeScenarios("offline", deploy, { ...outages.scenarios, ...tabs.scenarios, ...progress.scenarios }, { concurrency: 2 });
