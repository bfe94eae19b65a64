// All checks of the package in Firefox.

import { launchFirefox } from "../../../tests/harness/browsers.mjs";
import { checks, endurance } from "./checks.mjs";
import { closedTab } from "./closed-tab.mjs";
import { describePackage, inPage } from "./suite.mjs";

describePackage({ ...inPage({ ...checks, ...endurance }), closedTab }, launchFirefox);
