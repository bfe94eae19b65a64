// The console in Chromium, against real nodes. options.mjs has the usage.

import { options } from "./options.mjs";

const names = options.only?.split(",") ?? ["files", "photos", "access", "sharing", "usage", "cluster", "large", "package"];
await Promise.all(names.map((name) => import(`./${name}.mjs`)));
