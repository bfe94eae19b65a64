/** Converts the generated reply messages to the public types. */

import type { Verb } from "../access-types.js";
import type { KeyScope, ListIssuersResponse, ListKeysResponse } from "../generated/holdfast/v1/access_pb.js";
import * as wire from "../generated/holdfast/v1/cluster_pb.js";
import type { ListUploadsResponse } from "../generated/holdfast/v1/usage_pb.js";
import type * as api from "./types.js";

const STAGES: Readonly<Record<wire.ScrubProgress_Stage, api.ScrubStage>> = {
  [wire.ScrubProgress_Stage.UNSPECIFIED]: "unknown",
  [wire.ScrubProgress_Stage.COMPARING]: "comparing",
  [wire.ScrubProgress_Stage.CHECKPOINTING]: "checkpointing",
  [wire.ScrubProgress_Stage.READING]: "reading",
  [wire.ScrubProgress_Stage.REPAIRING]: "repairing",
  [wire.ScrubProgress_Stage.SOUND]: "sound",
};

export function statusOf(status: wire.StatusResponse): api.FullStatus {
  const { total = 0, whole = 0, degraded = 0, unavailable = 0, moving = 0 } = status.partitions ?? {};
  return {
    ...pick(status, "cluster", "nodeId", "softwareVersion", "uptimeMs", "layoutVersion", "registryConnected"),
    nodes: status.nodes.map(nodeOf),
    partitions: { total, whole, degraded, unavailable, moving },
    ...pick(status, "operations", "repairs", "paused", "moved", "movesLeftMs"),
    places: status.places.map(({ replicas, next }) => ({ replicas: indices(replicas), next: indices(next) })),
    ...pick(status, "replication", "featureLevel", "registryAlarm", "accessWarning", "warnings"),
    coding: status.coding || undefined,
    risks: status.risks.map((risk) => pick(risk, "loss", "partitions", "domains") as api.Risk),
    machine: status.machine && machineOf(status.machine),
    // An older node sends neither its clock nor findings, which must not look like a healthy cluster.
    findings: status.unixMs ? status.findings.map(findingOf) : undefined,
  };
}

function findingOf({ code, severity, problem, remedy }: wire.Finding): api.Finding {
  return { code, severity: severity === "critical" ? "critical" : "warning", problem, remedy };
}

function machineOf({ disks, etcdMembers, etcdCertificateExpiresUnixS }: wire.MachineStatus): api.MachineStatus {
  const dateOf = (unixS: bigint) => (unixS ? new Date(1_000 * Number(unixS)) : undefined);
  return {
    disks: Object.keys(disks).sort().map((folder) => ({ folder, fault: disks[folder] ?? "" })),
    etcdMembers: etcdMembers.map((each) => ({ ...pick(each, "url", "healthy"), certificateExpires: dateOf(each.certificateExpiresUnixS) })),
    etcdCertificateExpires: dateOf(etcdCertificateExpiresUnixS),
  };
}

function nodeOf(node: wire.NodeStatus): api.FullNodeStatus {
  return {
    id: node.nodeId,
    url: node.clientUrl,
    ...pick(node, "zone", "registered", "reachable", "member", "softwareVersion", "replicaOf", "leads"),
    started: new Date(Number(node.startedUnixMs)),
    capacity: Number(node.capacity),
    leaving: node.leaving as api.FullNodeStatus["leaving"],
    full: node.full,
    encrypted: node.encrypted,
    report: node.report && reportOf(node.report),
    layoutZone: node.layoutZone,
    host: node.peerAddress.replace(/:\d+$/, "") || undefined,
    folder: node.folder || undefined,
    maintenanceUntil: node.maintenanceUntilUnixMs ? new Date(Number(node.maintenanceUntilUnixMs)) : undefined,
  };
}

function reportOf(report: wire.NodeReport): api.NodeReport {
  return {
    ...pick(report, "records", "bytes", "freeBytes", "censusMsAgo", "scrubbedMsAgo", "scrubPercent", "scrubLate"),
    ...pick(report, "copiedBytes", "copyRateMax", "operations", "slowOperations"),
    compaction: report.compaction && pick(report.compaction, "garbageBytes", "running", "unmigratedBodies"),
  };
}

function indices(bytes: Uint8Array): number[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return Array.from({ length: bytes.byteLength >> 1 }, (_, at) => view.getUint16(2 * at));
}

export function planOf(change: api.LayoutChange, plan: wire.ChangeLayoutResponse): api.LayoutPlan {
  return {
    change,
    ...pick(plan, "layoutVersion", "moving", "copies"),
    nodes: plan.nodes.map(({ nodeId, holds, willHold }) => ({ id: nodeId, holds, willHold })),
    ...pick(plan, "records", "bytes", "copiesUnmeasured", "idleMs", "busyMs"),
  };
}

export function scrubOf(id: string, scrub: wire.ScrubResponse): api.ScrubStatus {
  const nodes = scrub.nodes.map(({ nodeId, clientUrl, progress }) => {
    const stage = (progress && STAGES[progress.stage]) ?? "unknown";
    const percent = stage === "sound" ? 100 : (progress?.percent ?? 0);
    return { id: nodeId, url: clientUrl, stage, percent, damageFound: Number(progress?.damageFound ?? 0) };
  });
  return { id, sound: scrub.sound, unhealthyPartitions: scrub.notWhole, nodes };
}

export function keysOf({ keys, importedIds, expiresUnixMs, details, retiredIds }: ListKeysResponse): api.ListedKey[] {
  return keys.map((key) => {
    const { moreScopes = [], policies = [], parent, disabled = false } = details[key.id] ?? {};
    return {
      ...pick(key, "id", "name"),
      accessKeyId: importedIds[key.id] ?? key.id,
      role: key.role as api.Role,
      ...scopeOf(key),
      created: new Date(Number(key.createdUnixMs)),
      ...(key.id in expiresUnixMs && { expires: new Date(Number(expiresUnixMs[key.id])) }),
      scopes: [key, ...moreScopes].filter(({ verbs }) => verbs.length > 0).map(scopeOf),
      policies,
      ...(parent && { parent }),
      disabled,
      ...(retiredIds.includes(key.id) && { retired: true }),
    };
  });
}

function scopeOf({ bucket, prefix, verbs }: Pick<KeyScope, keyof api.KeyScope>): Required<api.KeyScope> {
  return { bucket, prefix, verbs: verbs as Verb[] };
}

export function issuersOf({ issuers, withSecret, details }: ListIssuersResponse): api.ListedIssuer[] {
  return issuers.map((issuer) => {
    const { moreAudiences = [], console = false, consoleScopes = "", admin = [], monitor = [] } = details[issuer.name] ?? {};
    return {
      ...pick(issuer, "name", "url", "audience", "jwksUrl", "publicKey", "algorithms"),
      hasSecret: withSecret.includes(issuer.name),
      moreAudiences,
      console,
      consoleScopes,
      admin,
      monitor,
    };
  });
}

export function uploadsOf({ uploads, truncated }: ListUploadsResponse): api.UploadList {
  return { uploads: uploads.map((each) => pick(each, "bucket", "key", "id", "bytes", "idleMs", "multipart")), truncated };
}

type Narrowed<Value> = Value extends bigint ? number : Value;

/** Copies fields, with 64-bit integers as numbers. They are named so that a new wire field does not become public. */
export function pick<Source, Name extends keyof Source & string>(message: Source, ...names: Name[]) {
  const entries = names.map((name) => [name, typeof message[name] === "bigint" ? Number(message[name]) : message[name]]);
  return Object.fromEntries(entries) as { [Each in Name & string]: Narrowed<Source[Each]> };
}
