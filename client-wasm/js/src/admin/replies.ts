/** Decodes the replies of cluster.proto, access.proto and usage.proto. */

import type { Verb } from "../access-types.js";
import { Message } from "../protobuf.js";
import type {
  AccessKey,
  Compaction,
  FullNodeStatus,
  FullStatus,
  LayoutChange,
  LayoutPlan,
  NodeReport,
  Role,
  ScrubStage,
  ScrubStatus,
  UploadList,
} from "./types.js";

/** By their numbers in `ScrubProgress.Stage`. */
const STAGES: readonly ScrubStage[] = ["unknown", "comparing", "checkpointing", "reading", "repairing", "sound"];

export function statusOf(status: Message): FullStatus {
  const counts = nested(status, 8);
  return {
    cluster: status.text(1),
    nodeId: status.text(2),
    softwareVersion: status.text(3),
    uptimeMs: status.number(4),
    layoutVersion: status.number(5),
    registryConnected: status.number(6) === 1,
    nodes: messages(status, 7).map(nodeOf),
    partitions: {
      total: counts.number(1),
      whole: counts.number(2),
      degraded: counts.number(3),
      unavailable: counts.number(4),
      moving: counts.number(5),
    },
    operations: status.number(9),
    repairs: status.number(10),
    paused: status.number(11) === 1,
    moved: status.number(12),
    movesLeftMs: status.number(13),
    places: messages(status, 14).map((place) => ({ replicas: indices(place, 1), next: indices(place, 2) })),
    replication: status.number(15),
    featureLevel: status.number(16),
    registryAlarm: status.text(17),
    accessWarning: status.text(18),
  };
}

function nodeOf(node: Message): FullNodeStatus {
  return {
    id: node.text(1),
    url: node.text(2),
    zone: node.text(3),
    registered: node.number(4) === 1,
    reachable: node.number(5) === 1,
    member: node.number(6) === 1,
    softwareVersion: node.text(7),
    replicaOf: node.number(8),
    leads: node.number(9),
    started: new Date(node.number(10)),
    capacity: node.number(11),
    leaving: node.text(12) as FullNodeStatus["leaving"],
    full: node.number(13) === 1,
    report: node.repeated(14).map(reportOf).at(-1),
    layoutZone: node.text(15),
  };
}

function reportOf(bytes: Uint8Array): NodeReport {
  const report = new Message(bytes);
  return {
    records: report.number(1),
    bytes: report.number(2),
    freeBytes: report.number(3),
    censusMsAgo: report.optionalNumber(4),
    scrubbedMsAgo: report.optionalNumber(5),
    scrubPercent: report.optionalNumber(6),
    scrubLate: report.number(7) === 1,
    copiedBytes: report.number(8),
    copyRateMax: report.optionalNumber(9),
    operations: report.number(10),
    slowOperations: report.number(11),
    compaction: messages(report, 13).map(compactionOf).at(-1),
  };
}

function compactionOf(compaction: Message): Compaction {
  return {
    garbageBytes: compaction.number(1),
    running: compaction.number(2) === 1,
    unmigratedBodies: compaction.number(3),
  };
}

function indices(place: Message, field: number): number[] {
  const [bytes = new Uint8Array()] = place.repeated(field);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  return Array.from({ length: bytes.byteLength >> 1 }, (_, at) => view.getUint16(2 * at));
}

export function planOf(change: LayoutChange, plan: Message): LayoutPlan {
  return {
    change,
    layoutVersion: plan.number(1),
    moving: plan.number(2),
    copies: plan.number(3),
    nodes: messages(plan, 4).map((node) => ({ id: node.text(1), holds: node.number(2), willHold: node.number(3) })),
    records: plan.number(7),
    bytes: plan.number(8),
    copiesUnmeasured: plan.number(9),
    idleMs: plan.number(10),
    busyMs: plan.number(11),
  };
}

export function scrubOf(id: string, scrub: Message): ScrubStatus {
  const nodes = messages(scrub, 3).map((node) => {
    const progress = nested(node, 3);
    const stage = STAGES[progress.number(1)] ?? "unknown";
    return {
      id: node.text(1),
      url: node.text(2),
      stage,
      percent: stage === "sound" ? 100 : progress.number(2),
      damageFound: progress.number(3),
    };
  });
  return { id, sound: scrub.number(1) === 1, unhealthyPartitions: scrub.number(2), nodes };
}

export function keysOf(reply: Message): AccessKey[] {
  return messages(reply, 1).map((key) => ({
    id: key.text(1),
    name: key.text(2),
    role: key.text(3) as Role,
    bucket: key.text(4),
    prefix: key.text(5),
    verbs: key.texts(6) as Verb[],
    created: new Date(key.number(7)),
  }));
}

export function uploadsOf(reply: Message): UploadList {
  const uploads = messages(reply, 1).map((upload) => ({
    bucket: upload.text(1),
    key: upload.text(2),
    id: upload.text(3),
    bytes: upload.number(4),
    idleMs: upload.number(5),
    multipart: upload.number(6) === 1,
  }));
  return { uploads, truncated: reply.number(2) === 1 };
}

/** An absent message has all defaults. */
export function nested(message: Message, field: number): Message {
  return new Message(message.repeated(field)[0] ?? new Uint8Array());
}

function messages(message: Message, field: number): Message[] {
  return message.repeated(field).map((bytes) => new Message(bytes));
}
