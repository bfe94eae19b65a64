/** Cluster health. It polls only while it is visible. */

import { useQuery } from "@tanstack/react-query";
import type { FullStatus, Risk } from "holdfast/admin";
import { useSession } from "../session/session.js";
import { formatBytes, formatNumber, plural, sentence } from "../ui/format.js";
import { PageHeader, Stat } from "../ui/layout.js";
import { Badge, Loaded, Notice } from "../ui/states.js";
import { Findings } from "./findings.js";
import { Machine } from "./machine.js";
import { Rebalance, Scrub } from "./maintenance.js";
import { NodeTable } from "./node-table.js";
import { shownNodes } from "./nodes.js";
import { Ring } from "./ring.js";
import { TrafficCharts } from "./traffic-charts.js";

export function ClusterView() {
  const { admin } = useSession();
  const query = useQuery({
    queryKey: ["status"],
    queryFn: ({ signal }) => admin.status({ signal, places: true, timeout: 5_000 }),
    refetchInterval: 2_000,
    gcTime: 0,
  });
  const { data } = query;
  return (
    <>
      <PageHeader
        title="Cluster"
        subtitle={
          data
            ? `${data.cluster} · version ${data.softwareVersion} · layout ${data.layoutVersion}`
            : "Health and traffic"
        }
      />
      <Loaded query={query}>{(status) => <Overview status={status} />}</Loaded>
    </>
  );
}

function Overview({ status }: { status: FullStatus }) {
  const nodes = shownNodes(status);
  const down = nodes.filter((node) => !node.isUp).length;
  const { total, whole, degraded, unavailable } = status.partitions;
  const sum = (field: "bytes" | "freeBytes") =>
    formatBytes(nodes.reduce((bytes, node) => bytes + (node.report?.[field] ?? 0), 0));
  return (
    <>
      {status.findings?.length ? <Findings findings={status.findings} /> : <Warnings status={status} down={down} />}
      <div className="stats">
        <Stat
          label="Nodes up"
          value={`${nodes.length - down} of ${nodes.length}`}
          note={
            status.coding ? `Erasure coding ${status.coding}` : `${plural(status.replication, "replica")} per object`
          }
        />
        <Stat
          label="Healthy partitions"
          value={formatNumber(whole)}
          note={
            whole === total
              ? `of ${formatNumber(total)}`
              : `${formatNumber(degraded)} degraded, ${formatNumber(unavailable)} unavailable`
          }
        />
        <Survival risks={status.risks ?? []} />
        <Stat label="Stored" value={sum("bytes")} note="Including replicas" />
        <Stat label="Free disk space" value={sum("freeBytes")} note="On reachable nodes" />
      </div>
      <TrafficCharts status={status} />
      <NodeTable nodes={nodes} />
      {status.machine && <Machine {...status.machine} address={nodes.find(({ id }) => id === status.nodeId)?.address} />}
      <div className="columns">
        <Ring nodes={nodes} places={status.places} />
        <div className="stack">
          <Rebalance status={status} />
          <Scrub nodes={nodes} />
        </div>
      </div>
    </>
  );
}

/** Stands in for the findings, which nodes older than 0.4 do not send. */
function Warnings({ status, down }: { status: FullStatus; down: number }) {
  const { unavailable } = status.partitions;
  const etcdDown = status.machine?.etcdMembers.filter((member) => !member.healthy).length ?? 0;
  return (
    <>
      {status.accessWarning && <Notice tone="warn">{sentence(status.accessWarning)}</Notice>}
      {unavailable > 0 && (
        <Notice tone="bad">
          No quorum for {plural(unavailable, "partition")}. Some objects cannot be read or written until a node returns.
        </Notice>
      )}
      {unavailable === 0 && down > 0 && (
        <Notice tone="warn">{plural(down, "node")} down. All objects can still be read and written.</Notice>
      )}
      {!status.registryConnected && (
        <Notice tone="warn">The registry is unreachable. Nodes continue with the last known layout.</Notice>
      )}
      {status.registryAlarm && <Notice tone="bad">The registry refuses writes: {status.registryAlarm}</Notice>}
      {etcdDown > 0 && <Notice tone="warn">{plural(etcdDown, "etcd member")} down.</Notice>}
      {status.warnings?.map((warning) => (
        <Notice key={warning} tone="warn">
          {warning}
        </Notice>
      ))}
    </>
  );
}

/** Older nodes report no risks, which must not look like a yes. */
function Survival({ risks }: { risks: readonly Risk[] }) {
  if (risks.length === 0) return null;
  return (
    <div className="card stat survival">
      <span className="muted">Survives losing a</span>
      {risks.map(({ loss, partitions }) => (
        <div key={loss} className="row" title={`${plural(partitions, "partition")} would have no quorum`}>
          <span className="grow">{sentence(loss)}</span>
          {partitions === 0 ? <Badge tone="good">Yes</Badge> : <Badge tone="bad">No</Badge>}
        </div>
      ))}
    </div>
  );
}
