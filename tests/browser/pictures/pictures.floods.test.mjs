// A slow reader gets all pictures while other accounts flood the node.

import { startFloods } from "./floods.mjs";
import { describeGalleries } from "./gallery.mjs";

describeGalleries({ "flooded-photos": { count: 12, bytes: 1_000_000, bitsPerSecond: 1_000_000, startFloods } });
