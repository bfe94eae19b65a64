// Checks the files in docs/deploy; needs promtool and curl. The proxy tests run nginx.conf, the Caddyfile and haproxy.cfg.

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { test } from "node:test";
import { promisify } from "node:util";

const FOLDER = new URL("../docs/deploy/", import.meta.url);

const read = (name) => readFileSync(new URL(name, FOLDER), "utf8");

test("the alerts pass their promtool cases", () => {
  const result = spawnSync("promtool", ["test", "rules", "alerts.test.yml"], { cwd: FOLDER, encoding: "utf8" });
  assert(!result.error, `cannot run promtool (in Debian's package promtool or prometheus): ${result.error}`);
  assert.equal(result.status, 0, result.stdout + result.stderr);
});

test("every alert has a case", () => {
  const cases = read("alerts.test.yml");
  for (const name of read("alerts.yml").match(/(?<=- alert: )\w+/g)) {
    assert(cases.includes(`alertname="${name}"`), `${name} has no case`);
  }
});

test("the runbook sections that alerts name exist", () => {
  const runbook = read("../operations.md");
  for (const heading of read("alerts.yml").match(/(?<=")[^"\n]+(?=" in docs\/operations\.md)/g)) {
    assert(runbook.includes(`# ${heading}\n`), `docs/operations.md has no section "${heading}"`);
  }
});

test("pods advertise names that resolve in every namespace", () => {
  const environment = podEnvironment({ "metadata.name": "holdfast-0", "metadata.namespace": "storage" });
  const host = "holdfast-0.holdfast-nodes.storage.svc.cluster.local";
  assert.equal(environment.HOLDFAST_PEER_ADVERTISE, `${host}:7071`);
  assert.equal(environment.HOLDFAST_CLIENT_ADVERTISE, `https://${host}:7070`);
});

test("the containers are secured, and probed over https", () => {
  for (const file of ["compose.yml", "kubernetes.yml"]) {
    for (const name of ["HOLDFAST_SECRETS_FILE", "HOLDFAST_TLS_CERT", "HOLDFAST_TLS_KEY"]) {
      assert(read(file).includes(name), `${file} lacks ${name}`);
    }
    assert.doesNotMatch(read(file), /CLIENT_ADVERTISE.*http:/);
  }
  assert.match(read("kubernetes.yml"), /httpGet: .*readyz\?quorum=true.*scheme: HTTPS/);
});

test("both nginx listeners pass the client's address on", () => {
  for (const module of ["proxy", "grpc"]) {
    assert(read("nginx.conf").includes(`${module}_set_header X-Forwarded-For $proxy_add_x_forwarded_for;`), module);
  }
});

test("the scrape configuration is valid", () => {
  const options = { cwd: FOLDER, encoding: "utf8" };
  const result = spawnSync("promtool", ["check", "config", "--syntax-only", "prometheus.yml"], options);
  assert.equal(result.status, 0, result.stdout + result.stderr);
});

test("mounting a volume does not change the ownership of every file", () => {
  assert.match(read("kubernetes.yml"), /^ {6}securityContext:\n( {8}.*\n)* {8}fsGroupChangePolicy: OnRootMismatch$/m);
});

test("systemd restarts a node that SIGHUP ended", () => {
  assert.match(read("holdfast.service"), /^RestartForceExitStatus=SIGHUP$/m);
});

test("systemd never gives up on a node, whatever its exit status", () => {
  const [unit, service] = read("holdfast.service").split("[Service]");
  assert.match(unit, /^StartLimitIntervalSec=0$/m);
  assert.match(service, /^Restart=on-failure$/m);
  assert.doesNotMatch(service, /^(RestartPreventExitStatus|SuccessExitStatus)=/m);
});

test("a reload sends SIGHUP to the main process", () => {
  const [command] = read("holdfast.service").match(/(?<=^ExecReload=).*/m);
  assert.equal(spawnSync("sh", ["-c", `export MAINPID=$$; ${command}; exit`]).signal, "SIGHUP");
});

test("a pod waits until it is ok to stop", async (t) => {
  const checks = [412, 503, 200];
  await preStop(t, { checks, readiness: 200, timeoutS: 60 });
  assert.deepEqual(checks, []);
});

test("a pod that is never ok to stop gives up, and says why", async (t) => {
  await assert.rejects(preStop(t, { checks: [], readiness: 200, timeoutS: 1 }), { code: 1, stderr: /stopping anyway.*a peer is down/s });
});

test("a pod without a quorum does not wait", (t) => preStop(t, { checks: [], readiness: 503, timeoutS: 5 }));

/** Runs the chart's hook, without its pauses, against a stand-in that answers with the statuses in `checks` and then with 412. */
async function preStop(t, { checks, readiness, timeoutS }) {
  const node = createServer(({ url }, response) => {
    if (url === "/readyz?quorum=true") return response.writeHead(readiness).end();
    assert.equal(url, "/minio/health/cluster?maintenance=true");
    response.writeHead(checks.shift() ?? 412).end("a peer is down");
  });
  await once(node.listen(0, "127.0.0.1"), "listening");
  t.after(() => node.close());
  const script = `sleep() { :; }\n${read("chart/pre-stop.sh")}`;
  await promisify(execFile)("bash", ["-c", script, "pre-stop", `http://127.0.0.1:${node.address().port}`, timeoutS]);
}

/** Expands the manifest's variables as Kubernetes does: `$(NAME)` can refer only to an earlier one. */
function podEnvironment(fields) {
  const environment = {};
  const entry = /name: ([A-Z_]+)(?:, value: "(.*)"|\s+valueFrom: .*fieldPath: (\S+))/g;
  for (const [, name, value, field] of read("kubernetes.yml").matchAll(entry)) {
    environment[name] = field
      ? fields[field]
      : value.replace(/\$\((\w+)\)/g, (text, other) => environment[other] ?? text);
  }
  return environment;
}
