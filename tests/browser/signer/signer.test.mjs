// Signers, signed links, share links, grants, videos and on-demand loading. The last scenario kills a node.

import { describeScenarios } from "../../harness/scenarios.mjs";
import { deploy } from "./deployment.mjs";
import * as firstLoad from "./first-load.mjs";
import * as grants from "./grants.mjs";
import * as links from "./links.mjs";
import { originals } from "./originals.mjs";
import * as parts from "./parts.mjs";
import * as pinned from "./pinned.mjs";
import * as restrictions from "./restrictions.mjs";
import * as signers from "./signers.mjs";
import { killedNode } from "./video.mjs";

describeScenarios("signers", deploy, { ...signers, ...links, ...pinned, ...grants, ...restrictions, originals, ...parts, ...firstLoad, killedNode });
