/** Loads the scripts that most visits do not need. build.mjs writes them beside the main script, in its versioned folder. */

interface Parts {
  oidc: typeof import("../session/oidc.js");
  pdf: typeof import("../pdf/renderer.js");
}

/** Browsers remember a failed import, so each further attempt needs another URL. */
let failures = 0;
const loaded = new Map<keyof Parts, unknown>();

/** Rejects with a message for the user. */
export async function loadPart<Name extends keyof Parts>(name: Name): Promise<Parts[Name]> {
  const url = assetUrl(`${name}.js`);
  if (!loaded.has(name)) {
    try {
      loaded.set(name, await import(failures === 0 ? url : `${url}?attempt=${failures}`));
    } catch (cause) {
      failures += 1;
      throw await loadFailure(url, cause);
    }
  }
  return loaded.get(name) as Parts[Name];
}

/** The address of a file in this version's folder. */
export function assetUrl(path: string): string {
  return new URL(path, import.meta.url).href;
}

/** Finds out why a script did not load. A node serves only its own version's folder. */
export async function loadFailure(url: string, cause: unknown): Promise<Error> {
  const response = await fetch(url, { method: "HEAD", cache: "no-store" }).catch(() => undefined);
  if (response === undefined || response.status >= 500) {
    return new Error("A part of the console could not be downloaded. Check the connection, and try again.", { cause });
  }
  if (response.ok) return new Error("A part of the console could not be started. This browser may be too old.", { cause });
  return new Error("The cluster was upgraded after this tab was opened. Reload the page to continue.", { cause });
}
