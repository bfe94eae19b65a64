// Many cached thumbnails, and a video that outlasts its URLs.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import { thumbnails } from "./signers.mjs";
import { expiredVideo } from "./video.mjs";

describeScenarios("signers", deploy, { manyThumbnails: (test) => thumbnails(test, 200), expiredVideo });
