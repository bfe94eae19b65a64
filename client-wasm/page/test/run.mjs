// The console in Chromium, against real nodes. options.mjs has the usage.

import { closeBrowser } from "./browser.mjs";
import { options } from "./options.mjs";
import { runSuites } from "./suites.mjs";

// The longest first, so that none is left to run alone at the end.
const names = options.only?.split(",") ?? ["files", "access", "history", "photos", "sharing", "webhooks", "usage", "public", "large", "cluster", "package", "hook-calls"];
for (const name of names) await import(`./${name}.mjs`);
await runSuites();
await closeBrowser();
