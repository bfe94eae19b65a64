// holdfast/react, holdfast/preview, holdfast/uppy and holdfast/next.

import { describeWithReact } from "./deployment.mjs";
import * as drive from "./drive.mjs";
import * as edge from "./edge.mjs";
import * as hooks from "./hooks.mjs";
import * as next from "./next.mjs";
import * as preview from "./preview.mjs";
import * as uploads from "./uploads.mjs";
import * as uppy from "./uppy.mjs";
import * as users from "./users.mjs";

describeWithReact(19, Object.assign({}, ...[hooks, users, drive, preview, uploads, uppy, next, edge].map((file) => file.scenarios)));
