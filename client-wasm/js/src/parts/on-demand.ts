/** All parts as chunks. Bundlers follow the literal imports. */

import type { PartSource, PartSources } from "./loader.js";

/** Chromium's message. It remembers a failed import until the page is reloaded, so a retry needs another URL. */
const FAILED_URL = /^Failed to fetch dynamically imported module: (\S+)$/;

export const ON_DEMAND: PartSources = {
  calls: chunk(() => import("./calls.js")),
  engine: chunk(() => import("./engine.js")),
  large: chunk(() => import("./large.js")),
  urls: chunk(() => import("./urls.js")),
  versions: chunk(() => import("./versions.js")),
  watch: chunk(() => import("./watch.js")),
};

/** Concurrent loads share one request, and a failure is not remembered. */
function chunk<Module>(importIt: () => Promise<Module>): PartSource<Module> {
  let loading: Promise<Module> | undefined;
  let failedUrl: string | undefined;
  let retries = 0;
  const attempt = async (): Promise<Module> => {
    try {
      // build.mjs adds the comments that make bundlers leave this import alone.
      source.module = await (failedUrl === undefined ? importIt() : import(`${failedUrl}${failedUrl.includes("?") ? "&" : "?"}retry=${++retries}`));
      return source.module as Module;
    } catch (error) {
      failedUrl ??= FAILED_URL.exec(error instanceof Error ? error.message : "")?.[1];
      throw error;
    }
  };
  const source: PartSource<Module> = {
    load() {
      loading ??= attempt().finally(() => {
        loading = undefined;
      });
      return loading;
    },
  };
  return source;
}
