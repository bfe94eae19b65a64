// Albums cross a shaped link and nginx. The scenarios mostly wait, so several run at once.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { shareBrowser } from "./deployment.mjs";
import * as slowLink from "./slow-link.mjs";

describeScenarios("slow links", (scope) => shareBrowser(scope, true), slowLink.scenarios, { concurrency: 5, timeout: 420_000 });
