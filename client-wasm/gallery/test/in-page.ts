/** Loaded into the gallery by the test, to use the package directly with the signed-in user's token. */

import { Store, StoreError, type StoreOptions } from "holdfast";

import { accessToken } from "../src/auth/oidc.ts";

const tools = {
  accessToken,
  store: (options: Partial<StoreOptions> = {}): Store =>
    new Store({ bucket: "gallery", endpoints: import.meta.env.VITE_HOLDFAST_URL, token: accessToken, ...options }),
  /** `ok`, or the error's code. */
  codeOf: (call: Promise<unknown>): Promise<string> =>
    call.then(() => "ok", (error: unknown) => (error instanceof StoreError ? error.code : String(error))),
  file: (bytes: number): File => new File([new Uint8Array(bytes).fill(7)], "file.png", { type: "image/png" }),
};

declare global {
  var testing: typeof tools;
}
Object.assign(globalThis, { testing: tools });
