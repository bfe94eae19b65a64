// Builds the app for production, and checks that the result may be published.

import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

export const BUILD_FOLDER = "dist";
/** The storage key in the template's `src/auth/local.ts`. */
const LOCAL_SIGN_IN = "holdfast-development-user";

/** Returns the built index page. @param {string} adminKey */
export function buildApp(adminKey) {
  // With another NODE_ENV, Vite builds the development branches.
  const env = { ...process.env, NODE_ENV: "production" };
  const { status, error } = spawnSync("npm", ["run", "--silent", "build"], { env, stdio: ["ignore", "inherit", "inherit"] });
  if (status !== 0) throw new Error(`\`npm run build\` failed${error ? `: ${error.message}` : ""}`);

  const index = join(BUILD_FOLDER, "index.html");
  if (!existsSync(index)) throw new Error(`the build did not write ${index}`);
  for (const entry of readdirSync(BUILD_FOLDER, { recursive: true, encoding: "utf8" })) {
    const file = join(BUILD_FOLDER, entry);
    if (!statSync(file).isFile()) continue;
    const content = readFileSync(file);
    if (content.includes(adminKey)) throw new Error(`${file} contains the admin key. Take the key out of the app's sources and public/.`);
    if (content.includes(LOCAL_SIGN_IN)) {
      throw new Error(`${file} contains the development sign-in. Import src/auth/local.ts only if import.meta.env.DEV is true.`);
    }
  }
  return readFileSync(index);
}
