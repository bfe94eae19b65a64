import type { Compaction } from "holdfast/admin";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { Button } from "../ui/controls.js";
import { formatBytes, formatDate, formatDuration, formatNumber } from "../ui/format.js";
import { Table } from "../ui/layout.js";
import { Badge } from "../ui/states.js";
import { DrainDialog } from "./drain-dialog.js";
import type { ShownNode } from "./nodes.js";

export function NodeTable({ nodes }: { nodes: ShownNode[] }) {
  const { role } = useSession();
  const [chosen, setChosen] = useState<ShownNode>();
  return (
    <>
      <Table
        label="Nodes"
        rows={nodes}
        keyOf={({ id }) => id}
        columns={{
          node: (node) => (
            <div className="row">
              <span className="letter">{node.letter}</span>
              <div>
                <strong>{node.address}</strong>
                {node.host && <small>on {node.folder ? `${node.host}:${node.folder}` : node.host}</small>}
                <small title={node.id}>
                  {node.id.slice(0, 8)} · {node.softwareVersion}
                  {node.encrypted && " · encrypted"}
                </small>
              </div>
            </div>
          ),
          status: (node) => (
            <>
              <Health node={node} />
              {node.maintenanceUntil && <small className="maintenance-end">In maintenance until {formatDate(node.maintenanceUntil)}</small>}
            </>
          ),
          zone: ({ id, zone, layoutZone }) => (
            <>
              {zone === id ? "–" : zone}
              {layoutZone && <small>{layoutZone} in the layout</small>}
            </>
          ),
          partitions: ({ replicaOf, leads, isUp }) => (
            <>
              {formatNumber(replicaOf)}
              {isUp && <small>leads {formatNumber(leads)}</small>}
            </>
          ),
          stored: ({ report }) =>
            report ? (
              <>
                {formatBytes(report.bytes)}
                <small>{formatBytes(report.freeBytes)} free</small>
              </>
            ) : (
              "–"
            ),
          garbage: ({ report }) => (report?.compaction ? <Garbage {...report.compaction} /> : "–"),
          "anti-entropy": ({ report }) =>
            report?.censusMsAgo === undefined ? "–" : `${formatDuration(report.censusMsAgo)} ago`,
          ...(role === "admin" && {
            actions: (node: ShownNode) => (
              <Button onClick={() => setChosen(node)}>{node.leaving === "drained" ? "Undrain" : "Drain"}</Button>
            ),
          }),
        }}
      />
      {chosen && <DrainDialog node={chosen} nodes={nodes} onClose={() => setChosen(undefined)} />}
    </>
  );
}

function Health({ node }: { node: ShownNode }) {
  if (!node.isUp) return <Badge tone={node.maintenanceUntil ? "warn" : "bad"}>Down</Badge>;
  if (node.leaving === "drained")
    return node.replicaOf > 0 ? <Badge tone="warn">Draining</Badge> : <Badge>Drained</Badge>;
  if (node.full) return <Badge tone="warn">Disk full</Badge>;
  return node.member ? <Badge tone="good">Up</Badge> : <Badge>Joining</Badge>;
}

function Garbage({ garbageBytes, running, unmigratedBodies }: Compaction) {
  return (
    <>
      <span title="Disk space that compaction can reclaim">{formatBytes(garbageBytes)}</span>
      {unmigratedBodies > 0 ? (
        <small>
          {formatNumber(unmigratedBodies)} {unmigratedBodies === 1 ? "body" : "bodies"} to migrate
        </small>
      ) : (
        running && <small>compacting</small>
      )}
    </>
  );
}
