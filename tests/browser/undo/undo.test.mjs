// The package's calls for versions, the trash, locks and expiry.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import * as locks from "./locks.mjs";
import * as manual from "./manual.mjs";
import * as refusals from "./refusals.mjs";
import * as rewind from "./rewind.mjs";
import * as trash from "./trash.mjs";
import * as versions from "./versions.mjs";

describeScenarios("undo", deploy, { ...manual, ...versions, ...trash, ...rewind, ...locks, ...refusals }, { concurrency: 3 });
