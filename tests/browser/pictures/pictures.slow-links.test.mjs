// Slow readers get all their pictures.

import { describeGalleries } from "./gallery.mjs";

describeGalleries({
  thumbnails: { count: 120, bytes: 50_000, bitsPerSecond: 750_000 },
  photos: { count: 12, bytes: 1_000_000, bitsPerSecond: 1_000_000 },
}, 2);
