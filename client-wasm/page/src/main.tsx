/** The console's entry. It reaches the cluster only through `holdfast` and `holdfast/admin`. */

import { preload } from "holdfast";
import { createRoot } from "react-dom/client";
import { SessionGate } from "./session/session-gate.js";
import { Shell } from "./shell/shell.js";
import { restoreTheme } from "./shell/theme.js";

restoreTheme();
// In parallel with signing in. The first call that needs the core reports a failure.
preload().catch(() => undefined);
// A file dropped outside a folder must not replace the page.
for (const type of ["dragover", "drop"] as const) {
  addEventListener(type, (event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
}
createRoot(document.getElementById("root") ?? document.body).render(
  <SessionGate>
    <Shell />
  </SessionGate>,
);
