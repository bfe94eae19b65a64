/** Nodes as the cluster view names and orders them. */

import type { FullNodeStatus, FullStatus } from "holdfast/admin";

export interface ShownNode extends FullNodeStatus {
  readonly letter: string;
  readonly address: string;
  /** The address, with the letter if other nodes share it, as the disks of one machine do. */
  readonly name: string;
  readonly isUp: boolean;
  /** Its position in the status, which partition places refer to. */
  readonly index: number;
}

export function shownNodes(status: FullStatus): ShownNode[] {
  // A node that was drained and then stopped is not a fault.
  const hasLeft = (node: FullNodeStatus) => node.leaving === "drained" && node.replicaOf === 0 && !node.reachable;
  return status.nodes
    .filter((node) => node.registered || (node.member && !hasLeft(node)))
    .sort((a, b) => a.url.localeCompare(b.url, "en", { numeric: true }) || a.id.localeCompare(b.id))
    .map((node, at) => ({
      ...node,
      letter: at < 26 ? String.fromCharCode(65 + at) : String(at + 1),
      address: node.url.replace(/^https?:\/\//, "") || node.id.slice(0, 8),
      isUp: node.reachable || node.id === status.nodeId,
      index: status.nodes.indexOf(node),
    }))
    .map((node, _, all) => {
      const isShared = all.some((other) => other !== node && other.address === node.address);
      return { ...node, name: isShared ? `${node.address} (${node.letter})` : node.address };
    });
}
