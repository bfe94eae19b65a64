// A real nginx in the foreground, with all of its files in the test's folder.

import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { freePort } from "./ports.mjs";
import { untilServing } from "./wait.mjs";

/** Debian installs it outside an ordinary user's PATH. */
const BINARY = existsSync("/usr/sbin/nginx") ? "/usr/sbin/nginx" : "nginx";

/** For a `server` block: a blank page at /app/ and the npm package below it. */
export const APP_LOCATIONS = "include app.conf;";

/** Starts nginx with `servers` in its `http` block. `appOrigin` serves the blank page and proxies nothing. */
export async function startNginx(scope, packageFolder, servers) {
  const appAddress = `127.0.0.1:${await freePort()}`;
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  await writeFile(
    join(scope.folder, "app.conf"),
    `location = /app/ { default_type text/html; return 200 "<!doctype html><link rel=icon href=data:,>"; }
     location /app/dist/ { alias "${packageFolder}/"; types { text/javascript js; application/wasm wasm; } }`,
  );
  await writeFile(
    join(scope.folder, "nginx.conf"),
    `daemon off;
     master_process off;
     pid nginx.pid;
     events {}
     http {
       log_format brief "$status $request_method $request_uri in=$request_length out=$bytes_sent took=$request_time ended=$msec";
       access_log access.log brief;
       ${temporary.join("\n")}
       server { listen ${appAddress}; ${APP_LOCATIONS} }
       ${servers}
     }`,
  );
  const program = scope.spawn("nginx", BINARY, [
    "-p",
    scope.folder,
    "-c",
    "nginx.conf",
    "-e",
    "stderr",
    "-g",
    "error_log stderr;",
  ]);
  await untilServing(program, `http://${appAddress}/app/`);
  return {
    appOrigin: `http://${appAddress}`,
    /** Counts the finished requests whose "status method path" matches `pattern`. */
    async count(pattern) {
      const log = await readFile(join(scope.folder, "access.log"), "utf8");
      return log.split("\n").filter((line) => pattern.test(line)).length;
    },
  };
}
