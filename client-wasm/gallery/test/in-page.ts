/** Loaded into the gallery by the test, to use the package directly with the signed-in user's token. */

import { Store, StoreError, type StoreOptions } from "holdfast";

import { accessToken } from "../src/auth.js";

const tools = {
  accessToken,
  store: (options: Partial<StoreOptions> = {}): Store =>
    new Store({ bucket: "gallery", endpoints: import.meta.env.VITE_HOLDFAST_URL, token: accessToken, ...options }),
  /** `ok`, or the error's code. */
  codeOf: (call: Promise<unknown>): Promise<string> =>
    call.then(() => "ok", (error: unknown) => (error instanceof StoreError ? error.code : String(error))),
  file: (bytes: number): File => new File([new Uint8Array(bytes).fill(7)], "file.png", { type: "image/png" }),
  landscape,
};

declare global {
  var testing: typeof tools;
}
// tsx wraps named functions in `__name`, including those that Playwright sends to the page.
Object.assign(globalThis, { testing: tools, __name: (value: unknown) => value });

/** A PNG as base64. */
function landscape(hue: number): string {
  const canvas = Object.assign(document.createElement("canvas"), { width: 640, height: 480 });
  const context = canvas.getContext("2d") as CanvasRenderingContext2D;
  for (let ridge = 0; ridge < 5; ridge += 1) {
    context.fillStyle = `hsl(${hue + 8 * ridge} 50% ${85 - 15 * ridge}%)`;
    for (let x = 0; x < 640; x += 1) {
      context.fillRect(x, ridge && 110 + 70 * ridge + 35 * Math.sin(x / 90 + hue + 2 * ridge), 1, 480);
    }
  }
  return canvas.toDataURL().replace(/^.*,/, "");
}
