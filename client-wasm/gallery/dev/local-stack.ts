/** The gallery's default servers, on loopback over http: `holdfast-server --rules`, and Vite. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";

import { createServer as createVite, type ViteDevServer } from "vite";

import { installLauncher } from "../../server/stage.mjs";
import { buildHoldfast, ROOT, VITE_CACHE } from "./repository.ts";

/** Call `stop` after a failed `start` too. */
export class LocalStack {
  /** The gallery's origin. */
  url = "";
  nodeUrl = "";
  tokenUrl = "";
  adminKeyFile = "";
  readonly #folder: string;
  readonly #app = createServer();
  #store: ChildProcess | undefined;
  #vite: ViteDevServer | undefined;

  constructor(stateFolder: string) {
    this.#folder = stateFolder;
  }

  /** Uses three ports from `firstPort`, or free ones if it is 0. */
  async start(firstPort: number): Promise<void> {
    await once(this.#app.listen(firstPort, "127.0.0.1"), "listening");
    this.url = `http://127.0.0.1:${(this.#app.address() as AddressInfo).port}`;
    await this.#startStore(firstPort && firstPort + 1);
    Object.assign(process.env, { VITE_HOLDFAST_URL: this.nodeUrl, VITE_TOKEN_URL: this.tokenUrl });
    const cacheDir = join(this.#folder, VITE_CACHE);
    this.#vite = await createVite({ root: ROOT, cacheDir, server: { middlewareMode: true, ws: { server: this.#app } } });
    this.#app.on("request", this.#vite.middlewares);
  }

  async stop(): Promise<void> {
    await this.#vite?.close();
    this.#app.close().closeAllConnections();
    if (this.#store?.kill()) {
      await once(this.#store, "exit");
    }
  }

  /** In an app of your own, this is `npx holdfast-server --rules rules.toml --bucket gallery`. */
  async #startStore(port: number): Promise<void> {
    const launcher = installLauncher(this.#folder, buildHoldfast());
    const args = ["--rules", "rules.toml", "--bucket", "gallery", "--port", String(port), "--data-dir", join(this.#folder, "data")];
    const store = spawn(process.execPath, [launcher, ...args], { cwd: ROOT, stdio: ["ignore", "pipe", "inherit"] });
    this.#store = store;
    process.once("exit", () => store.kill());

    const banner = await new Promise<string>((resolve, reject) => {
      let text = "";
      const isReady = (): boolean => text.includes("Ctrl-C");
      createInterface(store.stdout).on("line", (line) => {
        // What follows the banner tells of reloaded rules.
        if (isReady()) console.log(line);
        else text += `${line}\n`;
        if (isReady()) resolve(text);
      });
      store.once("exit", () => reject(new Error("holdfast-server did not start")));
    });
    this.nodeUrl = /Console +(\S+)\//.exec(banner)?.[1] ?? "";
    this.tokenUrl = /Tokens .*'(\S+)\?/.exec(banner)?.[1] ?? "";
    this.adminKeyFile = /Admin key +(.*)/.exec(banner)?.[1] ?? "";
  }
}
