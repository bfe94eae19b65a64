// A watcher that falls megabytes behind.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import * as listings from "./listings.mjs";

describeScenarios("watches", deploy, listings.endurance);
