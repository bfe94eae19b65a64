/** The demo page: a bucket that anybody can drop files into, and the nodes that keep them. */

import { Store } from "holdfast";

import { ClusterPanel } from "./cluster-panel.js";
import { Files } from "./files.js";
import { Uploads } from "./uploads.js";

// The first endpoint is the page's own folder, which a proxy may serve under a path. Other nodes are learnt from it.
const store = new Store({ bucket: "demo", endpoints: new URL(".", location.href) });
const panel: ClusterPanel = new ClusterPanel(store, () => files.redrawNodes());
const files = new Files(store, panel);
const uploads = new Uploads(store, () => files.refresh());

uploads.listen();
void uploads.showUnfinished();
void panel.run();
void files.run();
