/** The console's entry. It reaches the cluster only through `holdfast` and `holdfast/admin`. */

import { preload } from "holdfast";
import { createRoot } from "react-dom/client";
import { takeProviderResponse } from "./session/address.js";
import { isForOpener, passToOpener } from "./session/popup.js";
import { SessionGate } from "./session/session-gate.js";
import { Shell } from "./shell/shell.js";
import { restoreTheme } from "./shell/theme.js";

const providerResponse = takeProviderResponse();
const root = createRoot(document.getElementById("root") ?? document.body);
restoreTheme();
if (providerResponse !== undefined && isForOpener(providerResponse)) {
  passToOpener(providerResponse);
  root.render(<main className="gate">Close this window, and continue in the console's tab.</main>);
} else {
  startConsole();
}

function startConsole(): void {
  // In parallel with signing in. The first call that needs the core reports a failure.
  preload().catch(() => undefined);
  // A file dropped outside a folder must not replace the page.
  for (const type of ["dragover", "drop"] as const) {
    addEventListener(type, (event) => event.dataTransfer?.types.includes("Files") && event.preventDefault());
  }
  root.render(
    <SessionGate providerResponse={providerResponse}>
      <Shell />
    </SessionGate>,
  );
}
