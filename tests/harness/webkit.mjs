// Starts WebKitGTK's MiniBrowser through WebKitWebDriver. It has no headless mode, so it gets a virtual display.

import assert from "node:assert/strict";

import { freePort } from "./ports.mjs";
import { until, untilServing } from "./wait.mjs";
import { WebDriverSession } from "./webdriver.mjs";

/** The browser and its files last as long as `scope`. Resolves to a session with `newPage`. */
export async function launchWebKit(scope) {
  const variables = {
    DISPLAY: await startDisplay(scope),
    GDK_BACKEND: "x11",
    // Keeps the browser away from the developer's files, desktop session and proxy.
    HOME: scope.folder,
    XDG_CACHE_HOME: scope.folder,
    XDG_CONFIG_HOME: scope.folder,
    XDG_DATA_HOME: scope.folder,
    XDG_RUNTIME_DIR: scope.folder,
    DBUS_SESSION_BUS_ADDRESS: "disabled:",
    GIO_USE_PROXY_RESOLVER: "dummy",
    NO_AT_BRIDGE: "1",
  };
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const driver = scope.spawn("WebKitWebDriver", "WebKitWebDriver", ["--host=127.0.0.1", `--port=${port}`], variables);
  await untilServing(driver, `${url}/status`);
  const session = await WebDriverSession.start(url);
  scope.defer(() => session.close());
  return session;
}

/** Resolves to the name of a display that Xvfb found free. */
async function startDisplay(scope) {
  const xvfb = scope.spawn("Xvfb", "Xvfb", ["-displayfd", "1", "-nolisten", "tcp", "-screen", "0", "1280x900x24"]);
  // Unlike SIGKILL, this lets it remove its socket from /tmp.
  scope.defer(() => xvfb.kill("SIGTERM") && xvfb.exited);
  await until("Xvfb has a display", () => {
    assert.equal(xvfb.status, undefined, `Xvfb exited: ${xvfb.stderr}`);
    return xvfb.stdout.endsWith("\n");
  });
  return `:${xvfb.stdout.trim()}`;
}
