// All checks of the package in WebKit.

import { launchWebKit } from "../../../tests/harness/webkit.mjs";
import { checks, endurance } from "./checks.mjs";
import { closedTab } from "./closed-tab.mjs";
import { describePackage, inPage } from "./suite.mjs";

describePackage({ ...inPage({ ...checks, ...endurance }), closedTab }, launchWebKit);
