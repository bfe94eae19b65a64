// Stands in for the kubelet, DNS and the image. Each scheduled pod runs under bubblewrap in its machine's network namespace, with its own
// address, arguments, variables, user and volumes, and a read-only root. There are no resource limits, seccomp or restarts.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { binary } from "../harness/settings.mjs";

const IMAGE = [
  ...["/usr", "/bin", "/lib", "/lib64", "/etc/hosts"].flatMap((path) => ["--ro-bind-try", path, path]),
  ...["--ro-bind", binary, "/image/holdfast", "--bind", "/proc", "/proc", "--dev", "/dev"],
];
const IMAGE_VARIABLES = { PATH: "/image:/usr/local/bin:/usr/bin", HOLDFAST_GENERATE_CREDENTIALS: "true" };
const EXEC = `kubectl() { if [ $1 = exec ]; then sh "exec-$2" "\${@:4}"; else command kubectl "$@"; fi; }`;
/** DNS's usual 30 s of caching and the probes' initial delay are both shortened by this. */
const SPEEDUP = 4;

const uids = new Set();
const address = ({ metadata: { uid } }) => `192.0.2.${101 + [...uids.add(uid)].indexOf(uid)}`;
const quote = (word) => `'${String(word).replaceAll("'", "'\\''")}'`;

/** Runs until the test ends, and makes `kubectl exec POD -- COMMAND` work in the scripts of `plane`. `plane.preStops` collects the finished hooks. */
export function startKubelet(plane) {
  plane.prelude += `\n${EXEC}`;
  plane.preStops = [];
  const programs = new Map();
  const history = [];
  let isRunning = true;
  const loop = (async () => {
    for (; isRunning; await sleep(1000)) {
      const pods = (await plane.call("pods")).items.filter((pod) => pod.spec.nodeName);
      history.push({ at: Date.now(), hosts: (await plane.call("services")).items.flatMap((service) => records(service, pods)) });
      const hosts = history.findLast(({ at }) => at < Date.now() - 30_000 / SPEEDUP)?.hosts ?? [];
      // In place and at a fixed length, so that no reader sees an empty file.
      writeFileSync("/run/hosts", `127.0.0.1 localhost\n${hosts.join("")}`.padEnd(4096, "\n"), { flag: "r+" });
      for (const pod of pods) {
        if (!programs.has(pod.metadata.uid)) programs.set(pod.metadata.uid, await start(plane, pod));
        else await report(plane, pod, programs.get(pod.metadata.uid));
      }
    }
  })();
  plane.scope.defer(() => {
    isRunning = false;
    return loop;
  });
}

function records({ metadata: { name }, spec }, pods) {
  const isSelected = (pod) => Object.entries(spec.selector).every(([key, value]) => pod.metadata.labels[key] === value);
  return pods
    .filter((pod) => isSelected(pod) && (spec.clusterIP !== "None" || spec.publishNotReadyAddresses))
    .map((pod) => `${address(pod)} ${pod.spec.subdomain === name ? `${pod.spec.hostname}.` : ""}${name}.storage.svc.cluster.local\n`);
}

async function start(plane, { metadata, spec }) {
  const [{ args, env, volumeMounts }] = spec.containers;
  await plane.run(`ip -n ${spec.nodeName} address add ${address({ metadata })}/24 dev eth0`);
  const variables = { ...IMAGE_VARIABLES };
  for (const { name, value, valueFrom: { fieldRef, secretKeyRef, configMapKeyRef } = {} } of env) {
    if (secretKeyRef) variables[name] = (await plane.secret(secretKeyRef.name))[secretKeyRef.key];
    else if (configMapKeyRef) variables[name] = (await plane.call(`configmaps/${configMapKeyRef.name}`)).data[configMapKeyRef.key];
    else if (fieldRef) variables[name] = fieldRef.fieldPath === "metadata.name" ? metadata.name : (metadata.labels[fieldRef.fieldPath.split("'")[1]] ?? "");
    else variables[name] = value.replace(/\$\$|\$\((\w+)\)/g, (text, other) => (other ? (variables[other] ?? text) : "$"));
  }
  const flags = [...IMAGE, "--uid", spec.securityContext.runAsUser, ...Object.entries(variables).flatMap((pair) => ["--setenv", ...pair])];
  for (const { name, mountPath, readOnly } of volumeMounts) {
    const { secret, configMap, persistentVolumeClaim: claim } = spec.volumes.find((volume) => volume.name === name);
    const folder = plane.path(claim ? (await plane.call(`persistentvolumeclaims/${claim.claimName}`)).spec.volumeName : `${metadata.uid}-${name}`);
    mkdirSync(`${folder}/lost+found`, { recursive: true });
    for (const [key, text] of Object.entries(secret ? await plane.secret(secret.secretName) : {})) {
      const path = secret.items ? secret.items.find((item) => item.key === key)?.path : key;
      if (path) writeFileSync(`${folder}/${path}`, text, { mode: secret.defaultMode });
    }
    for (const [key, text] of Object.entries(configMap ? (await plane.call(`configmaps/${configMap.name}`)).data : {})) writeFileSync(`${folder}/${key}`, text);
    flags.push(readOnly ? "--ro-bind" : "--bind", folder, mountPath);
  }
  const container = `bwrap --unshare-user --die-with-parent --cap-drop ALL --clearenv ${flags.map(quote).join(" ")} --remount-ro /`;
  writeFileSync(plane.path(`exec-${metadata.name}`), `exec nsenter --net=/run/netns/${spec.nodeName} ${container} "$@"`);
  return Object.assign(plane.scope.spawn(metadata.name, "sh", [`exec-${metadata.name}`, "holdfast", ...args]), { startedMs: Date.now() });
}

async function report(plane, pod, program) {
  const { name, uid, deletionTimestamp } = pod.metadata;
  const phase = { undefined: "Running", 0: "Succeeded" }[program.status] ?? "Failed";
  if (deletionTimestamp) {
    const hook = pod.spec.containers[0].lifecycle?.preStop.exec;
    if (hook && phase === "Running") {
      program.preStop ??= plane.scope.spawn(`preStop of ${name}`, "sh", [`exec-${name}`, ...hook.command]);
      if (program.preStop.status === undefined) return;
      plane.preStops.push(program.preStop);
    }
    // bubblewrap forwards no signals.
    if (phase === "Running") process.kill(parseInt(readFileSync(`/proc/${program.pid}/task/${program.pid}/children`, "utf8"), 10));
    await program.exited;
    await plane.run(`ip -n ${pod.spec.nodeName} address flush to ${address(pod)}`);
    return plane.call(`pods/${name}?gracePeriodSeconds=0`, "DELETE");
  }
  const [{ readinessProbe: probe, ports }] = pod.spec.containers;
  if (probe && phase !== "Running") throw new Error(`${name} has ended: ${program.stderr}`);
  const url = probe && `${probe.httpGet.scheme}://${address(pod)}:${ports.find((port) => port.name === probe.httpGet.port).containerPort}${probe.httpGet.path}`;
  const isDue = probe && Date.now() - program.startedMs > (1000 * (probe.initialDelaySeconds ?? 0)) / SPEEDUP;
  const passes = isDue && (await plane.spawn(`exec curl -fsk -m ${probe.timeoutSeconds} '${url}'`).exited) === 0;
  await plane.call(`pods/${name}/status`, "PATCH", { metadata: { uid }, status: { phase, podIP: address(pod), conditions: [{ type: "Ready", status: passes ? "True" : "False" }] } });
}
