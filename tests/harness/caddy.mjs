// A real Caddy in the foreground, with all of its files in the test's folder. It listens only on loopback, and has no
// admin endpoint and no automatic HTTPS.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { freePort } from "./ports.mjs";
import { untilServing } from "./wait.mjs";

/** Starts Caddy with the site blocks in `sites`. `appOrigin` serves a blank page at /app/ and the npm package below it. */
export async function startCaddy(scope, packageFolder, sites) {
  const appOrigin = `http://127.0.0.1:${await freePort()}`;
  await writeFile(
    join(scope.folder, "Caddyfile"),
    `{
       admin off
       auto_https off
       default_bind 127.0.0.1
       servers {
         protocols h1 h2 h2c
       }
     }
     ${appOrigin} {
       header /app/ Content-Type text/html
       respond /app/ "<!doctype html><link rel=icon href=data:,>"
       handle_path /app/dist/* {
         root * "${packageFolder}"
         file_server
       }
     }
     ${sites}`,
  );
  const folders = ["XDG_CONFIG_HOME", "XDG_DATA_HOME"].map((name) => `${name}=${scope.folder}`);
  const program = scope.spawn("caddy", "env", [...folders, "caddy", "run", "--config", "Caddyfile"]);
  await untilServing(program, `${appOrigin}/app/`);
  return { appOrigin };
}
