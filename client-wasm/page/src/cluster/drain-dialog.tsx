/** Shows what a drain would move, and applies it only to the layout that it was planned for. */

import { useQuery } from "@tanstack/react-query";
import { useSession } from "../session/session.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatBytes, formatDuration, formatNumber } from "../ui/format.js";
import { Facts, Table } from "../ui/layout.js";
import { ErrorNotice, Loading } from "../ui/states.js";
import type { ShownNode } from "./nodes.js";

export function DrainDialog({ node, nodes, onClose }: { node: ShownNode; nodes: ShownNode[]; onClose(): void }) {
  const { admin, queries } = useSession();
  const verb = node.leaving === "drained" ? "Undrain" : "Drain";
  const change = verb === "Drain" ? { drain: [node.id] } : { undrain: [node.id] };
  const query = useQuery({
    queryKey: ["plan", change],
    queryFn: ({ signal }) => admin.planLayout(change, { signal }),
    gcTime: 0,
  });
  const plan = query.isSuccess ? query.data : undefined;
  const positionOf = (id: string) => nodes.findIndex((each) => each.id === id);
  const apply = async () => {
    try {
      if (plan) await admin.applyLayout(plan);
    } catch (error) {
      await query.refetch();
      throw error;
    }
    await queries.invalidateQueries({ queryKey: ["status"] });
  };
  return (
    <ActionDialog
      title={`${verb} ${node.name}?`}
      confirm={`${verb} node`}
      disabled={!plan}
      action={apply}
      onClose={onClose}
    >
      {query.isPending && <Loading label="Planning…" />}
      <ErrorNotice error={query.error} />
      {plan && (
        <>
          <p className="muted">Nothing moves until you confirm this plan.</p>
          <Facts
            facts={{
              "Partitions to move": formatNumber(plan.moving),
              "Data to copy": `${plan.copiesUnmeasured > 0 ? "At least " : ""}${formatBytes(plan.bytes)}`,
              "Estimated time": estimate(plan),
            }}
          />
          <Table
            label="Plan"
            rows={[...plan.nodes].sort((a, b) => positionOf(a.id) - positionOf(b.id))}
            keyOf={({ id }) => id}
            columns={{
              node: ({ id }) => nodes[positionOf(id)]?.name ?? id.slice(0, 8),
              partitions: ({ holds, willHold }) => `${formatNumber(holds)} → ${formatNumber(willHold)}`,
            }}
          />
        </>
      )}
    </ActionDialog>
  );
}

function estimate({ idleMs, busyMs }: { idleMs: number; busyMs: number }): string {
  const [idle, busy] = [formatDuration(idleMs), formatDuration(busyMs)];
  return idle === busy ? idle : `${idle} when idle, ${busy} under load`;
}
