/** The Cluster.Status RPC. */

import { type CoreHandle, Method } from "./core-host.js";
import { readWhole } from "./messages.js";
import type { Operation } from "./operation.js";
import type { ClusterStatus } from "./types.js";

type WireNode = Readonly<Record<string, unknown>>;

/** Any node answers it. */
export function statusRequest(handle: CoreHandle, bucket: string, withPlaces: boolean): Operation<ClusterStatus> {
  return {
    path: "holdfast.v1.Cluster/Status",
    bucket,
    key: "",
    // StatusRequest has one field: `bool with_places = 1`.
    encode: () => new Uint8Array(withPlaces ? [8, 1] : []),
    read(message) {
      const status = readWhole<Omit<ClusterStatus, "nodes"> & { nodes: WireNode[] }>(handle, Method.Status, message);
      return { ...status, nodes: status.nodes.map(withFlags) } as ClusterStatus;
    },
  };
}

function withFlags(node: WireNode): object {
  return { ...node, registered: node.registered === 1, full: node.full === 1, reachable: node.reachable === 1, member: node.member === 1 };
}
