// The package in Chromium, with large files and many calls.

import { endurance } from "./checks.mjs";
import { closedTab } from "./closed-tab.mjs";
import { describePackage, inPage } from "./suite.mjs";

describePackage({ ...inPage(endurance), closedTab });
