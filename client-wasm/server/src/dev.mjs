// `holdfast dev`: runs the starter app's Vite beside a secured local store. Either one ends with the other.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { dirname, join, resolve } from "node:path";

import { findBinary } from "./binary.mjs";
import { stop } from "./launch.mjs";
import { secretFiles } from "./secrets.mjs";
import { runSecuredStore } from "./secured-store.mjs";

/** Free ports let several apps run at once. The page learns them from its environment. */
const RULES = { file: "rules.toml", bucket: "dev", tokenPort: 0 };

/** @param {string[]} viteArgs */
export async function dev(viteArgs) {
  const program = findVite();
  const dataDir = resolve(".holdfast");
  const { server, endpoint, tokenUrl } = await runSecuredStore(findBinary(), { port: 0, dataDir }, RULES);
  console.log(`
The local store enforces ${RULES.file} for the bucket "${RULES.bucket}", and reloads it on change. Sign in under any name.

  Console    ${endpoint}/
  Admin key  ${secretFiles(dataDir).adminKey}`);

  const env = {
    ...process.env,
    VITE_HOLDFAST_URL: endpoint,
    VITE_HOLDFAST_BUCKET: RULES.bucket,
    VITE_TOKEN_ORIGIN: new URL(tokenUrl).origin,
  };
  const vite = spawn(process.execPath, [program, "--clearScreen=false", ...viteArgs], { env, stdio: "inherit" });
  // Runs before the launcher's own listener, which ends this process.
  server.prependListener("exit", () => vite.kill());
  const [code] = await once(vite, "exit");
  await stop(server);
  process.exit(code ?? 0);
}

function findVite() {
  try {
    const manifest = createRequire(resolve("package.json")).resolve("vite/package.json");
    return join(dirname(manifest), "bin/vite.js");
  } catch (cause) {
    throw new Error("Vite is not installed here. Run `npm install` in an app that `create` has written.", { cause });
  }
}
