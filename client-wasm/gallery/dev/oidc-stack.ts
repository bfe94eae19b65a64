/** The gallery's servers for OpenID Connect, on loopback with one certificate: a node, an identity provider and Vite. */

import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { createServer, type Server } from "node:https";
import { type AddressInfo, Server as TcpServer } from "node:net";
import { join } from "node:path";

import { createServer as createVite, type ViteDevServer } from "vite";

import { AUDIENCE, identityProvider } from "./identity-provider.ts";
import { ROOT, VITE_CACHE } from "./repository.ts";
import { StorageNode } from "./storage-node.ts";

/** Call `stop` after a failed `start` too. */
export class OidcStack {
  /** The gallery's origin. */
  url = "";
  readonly node: StorageNode;
  readonly #app: Server;
  readonly #provider: Server;
  #vite: ViteDevServer | undefined;

  constructor(stateFolder: string) {
    this.node = new StorageNode(stateFolder);
    const tls = { cert: this.node.read("cert.pem"), key: this.node.read("key.pem") };
    this.#app = createServer(tls);
    this.#provider = createServer(tls);
  }

  /** Makes Chromium trust this certificate's public key. Other certificates are checked as usual. */
  get trustFlag(): string {
    const key = new X509Certificate(this.node.read("cert.pem")).publicKey.export({ type: "spki", format: "der" });
    return `--ignore-certificate-errors-spki-list=${createHash("sha256").update(key).digest("base64")}`;
  }

  /** Uses four ports from `firstPort`, or free ones if it is 0. */
  async start(firstPort: number): Promise<void> {
    const listen = async (server: TcpServer, offset: number): Promise<number> => {
      await once(server.listen(firstPort === 0 ? 0 : firstPort + offset, "127.0.0.1"), "listening");
      return (server.address() as AddressInfo).port;
    };
    this.url = `https://127.0.0.1:${await listen(this.#app, 0)}`;
    const issuer = `https://127.0.0.1:${await listen(this.#provider, 1)}`;
    this.#provider.on("request", identityProvider(issuer, this.url));

    const reserved = [new TcpServer().unref(), new TcpServer().unref()] as const;
    const [clientPort, peerPort] = [await listen(reserved[0], 2), await listen(reserved[1], 3)];
    await Promise.all(reserved.map((server) => once(server.close(), "close")));
    await this.node.start(clientPort, peerPort);
    await this.node.admin("issuer", "set", "--url", issuer, "--audience", AUDIENCE);
    await this.node.admin("bucket", "set", "gallery", join(ROOT, "rules.toml"));
    await this.#serveApp(issuer);
  }

  async stop(): Promise<void> {
    await this.#vite?.close();
    for (const server of [this.#app, this.#provider]) {
      server.close().closeAllConnections();
    }
    await this.node.stop();
  }

  async #serveApp(issuer: string): Promise<void> {
    Object.assign(process.env, { VITE_HOLDFAST_URL: this.node.url, VITE_OIDC_ISSUER: issuer });
    const cacheDir = this.node.path(VITE_CACHE);
    this.#vite = await createVite({ root: ROOT, cacheDir, server: { middlewareMode: true, ws: { server: this.#app } } });
    this.#app.on("request", this.#vite.middlewares);
  }
}
