// The package in Chromium.

import { checks } from "./checks.mjs";
import { describePackage, inPage } from "./suite.mjs";

describePackage(inPage(checks));
