// Further kinds of outages, and six tabs at once.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import * as outages from "./outages.mjs";
import * as tabs from "./tabs.mjs";

describeScenarios("offline", deploy, { ...outages.variants, ...tabs.variants }, { concurrency: 2 });
