// Further paths through the hooks and Uppy, and React 18.

import { describeWithReact } from "./deployment.mjs";
import * as drive from "./drive.mjs";
import * as hooks from "./hooks.mjs";
import * as peers from "./peers.mjs";
import * as uploads from "./uploads.mjs";
import * as uppy from "./uppy.mjs";
import * as users from "./users.mjs";

describeWithReact(19, { ...hooks.variants, ...uploads.variants, ...uppy.variants, ...peers.scenarios });

// These depend on how React schedules and hydrates.
describeWithReact(18, {
  album: hooks.scenarios.album,
  hydration: hooks.scenarios.hydration,
  "initial-listing": drive.scenarios["initial-listing"],
  "changed-arguments": users.scenarios["changed-arguments"],
  "next-user": users.scenarios["next-user"],
});
