/** Progress and controls of rebalancing and scrubbing. */

import { useMutation, useQuery } from "@tanstack/react-query";
import type { FullStatus, NodeReport, ScrubStage } from "holdfast/admin";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { savedScrub } from "../session/storage.js";
import { Button } from "../ui/controls.js";
import { formatDuration, formatNumber, plural } from "../ui/format.js";
import { Card } from "../ui/layout.js";
import { Badge, ErrorNotice, Notice } from "../ui/states.js";
import type { ShownNode } from "./nodes.js";

const STAGES: Record<ScrubStage, string> = {
  unknown: "No response",
  comparing: "Comparing replicas",
  checkpointing: "Checkpointing",
  reading: "Reading",
  repairing: "Repairing",
  sound: "Verified",
};

export function Rebalance({ status }: { status: FullStatus }) {
  const { admin, role, queries } = useSession();
  const { paused, moved, movesLeftMs } = status;
  const { moving } = status.partitions;
  const toggle = useMutation({
    mutationFn: () => admin.setPaused(!paused),
    onSuccess: () => queries.invalidateQueries({ queryKey: ["status"] }),
  });
  return (
    <Card
      title="Rebalancing"
      action={
        <>
          {paused && <Badge tone="warn">Paused</Badge>}
          {role === "admin" && (
            <Button busy={toggle.isPending} onClick={() => toggle.mutate()}>
              {paused ? "Resume" : "Pause"}
            </Button>
          )}
        </>
      }
    >
      {moving === 0 ? (
        <p className="muted">No partitions are moving.</p>
      ) : (
        <div>
          {formatNumber(moved)} of {plural(moved + moving, "partition")} moved
          {!paused && movesLeftMs > 0 && `, about ${formatDuration(movesLeftMs)} left`}
          <progress aria-label="Rebalance progress" value={moved} max={moved + moving} />
        </div>
      )}
      <ErrorNotice error={toggle.error} />
    </Card>
  );
}

export function Scrub({ nodes }: { nodes: ShownNode[] }) {
  const { admin, role } = useSession();
  const [id, setId] = useState(savedScrub.read);
  const start = useMutation({ mutationFn: () => admin.scrub(), onSuccess: (scrub) => setId(scrub.id) });
  const { data, error } = useQuery({
    queryKey: ["scrub", id],
    enabled: id !== undefined && role === "admin",
    queryFn: async ({ signal }) => {
      const scrub = await admin.scrub(id, { signal });
      savedScrub.write(scrub.sound ? undefined : id);
      return scrub;
    },
    refetchInterval: ({ state }) => (state.data?.sound ? false : 1_000),
  });
  const busy = start.isPending || data?.sound === false;
  return (
    <Card
      title="Scrub"
      action={
        role === "admin" && (
          <Button busy={busy} onClick={() => start.mutate()}>
            {busy ? "Scrubbing" : "Start scrub"}
          </Button>
        )
      }
    >
      {data?.sound ? (
        <Notice tone="good">Scrub complete. All data is verified.</Notice>
      ) : (
        <p className="muted">Reads all stored data and repairs corruption from other replicas.</p>
      )}
      {nodes.map((node) => {
        const progress = data?.nodes.find((each) => each.id === node.id);
        const percent = progress?.percent ?? node.report?.scrubPercent;
        return (
          <div key={node.id}>
            <div className="row">
              <span className="grow">{node.name}</span>
              {progress && progress.damageFound > 0 && (
                <Badge tone="warn">{plural(progress.damageFound, "error")} since start</Badge>
              )}
              {node.report?.scrubLate && <Badge tone="warn">Overdue</Badge>}
              <small>{progress ? STAGES[progress.stage] : backgroundScrub(node.report)}</small>
            </div>
            {percent !== undefined && <progress aria-label={`Scrub of ${node.name}`} value={percent} max={100} />}
          </div>
        );
      })}
      <ErrorNotice error={start.error ?? error} />
    </Card>
  );
}

function backgroundScrub(report: NodeReport | undefined): string {
  if (report === undefined) return STAGES.unknown;
  if (report.scrubPercent !== undefined) return `${report.scrubPercent}% read`;
  return report.scrubbedMsAgo === undefined
    ? "Not scrubbed yet"
    : `Scrubbed ${formatDuration(report.scrubbedMsAgo)} ago`;
}
