// Hundreds of private pictures at once.

import { describeGalleries } from "./gallery.mjs";

describeGalleries({ "many-urls": { count: 600, bytes: 50_000 }, "many-photos": { count: 200, bytes: 1_000_000 } });
