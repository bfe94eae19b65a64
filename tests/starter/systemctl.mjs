// Takes the place of `systemctl` where no systemd runs. It runs a unit's own command lines with the unit's user,
// capabilities, environment and state folder, and like ProtectSystem=strict makes the system's folders read-only.
//
// usage: systemctl enable --now UNIT | start UNIT | stop UNIT | list-timers UNIT

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const UNIT_FOLDER = "/lib/systemd/system";
const RUN_FOLDER = "/run/units";
const SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin";
/** The test's settings, which an operator would add with `systemctl edit`. */
const DROP_IN = "/etc/test-units.env";

const words = process.argv.slice(2);
const named = words.pop();
const unit = named.includes(".") ? named : `${named}.service`;
const unitText = readFileSync(`${UNIT_FOLDER}/${unit}`, "utf8");
const valuesOf = (name) => unitText.match(new RegExp(`(?<=^${name}=).*`, "gm")) ?? [];

mkdirSync(RUN_FOLDER, { recursive: true });
switch (words.join(" ")) {
  case "enable --now":
    // With --root, the real program only makes the links.
    execFileSync("/usr/bin/systemctl", ["--root=/", "enable", unit], { stdio: "inherit" });
    if (unit.endsWith(".service")) start();
    break;
  case "start":
    start();
    break;
  case "stop":
    await stop();
    break;
  case "list-timers":
    assert(existsSync(`/etc/systemd/system/timers.target.wants/${unit}`), `${unit} is not enabled`);
    execFileSync("systemd-analyze", ["calendar", ...valuesOf("OnCalendar")], { stdio: "inherit" });
    break;
  default:
    assert.fail(`unsupported: systemctl ${words.join(" ")}`);
}

function start() {
  const [user] = valuesOf("User");
  const [group] = valuesOf("Group");
  const state = `/var/lib/${valuesOf("StateDirectory")}`;
  execFileSync("install", ["-d", "-o", user, "-g", group, "-m", ...valuesOf("StateDirectoryMode"), state]);

  const assignments = [DROP_IN, ...valuesOf("EnvironmentFile")].flatMap((file) => readFileSync(file, "utf8").trim().split("\n"));
  const env = { PATH: SYSTEM_PATH, ...Object.fromEntries(assignments.map((line) => line.split(/=(.*)/, 2))) };
  const capabilities = ["-all", ...valuesOf("AmbientCapabilities").map((name) => name.replace("CAP_", "+").toLowerCase())];
  const script = (command) => `mount --bind ${state} ${state}
    for folder in /etc /usr /var; do mount -o remount,bind,ro $folder; done
    exec setpriv --reuid ${user} --regid ${group} --clear-groups --no-new-privs --inh-caps ${capabilities} --ambient-caps ${capabilities} ${command}`;

  for (const command of valuesOf("ExecStart")) {
    const args = ["--mount", "sh", "-ec", script(command)];
    if (valuesOf("Type").includes("oneshot")) {
      execFileSync("unshare", args, { cwd: "/", env, stdio: "inherit" });
      continue;
    }
    const log = openSync(`${RUN_FOLDER}/${unit}.log`, "a");
    const service = spawn("unshare", args, { cwd: "/", env, stdio: ["ignore", log, log] });
    writeFileSync(`${RUN_FOLDER}/${unit}.pid`, String(service.pid));
    service.unref();
  }
}

async function stop() {
  const pid = Number(readFileSync(`${RUN_FOLDER}/${unit}.pid`, "utf8"));
  process.kill(pid, "SIGTERM");
  // The test is this namespace's init, and reaps no orphans.
  while (!/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, "utf8"))) await sleep(50);
}
