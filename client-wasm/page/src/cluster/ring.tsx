/** The ring of partitions: a track for each node, with the partitions that it holds, receives and gives away. */

import type { PartitionPlace } from "holdfast";
import { sentence } from "../ui/format.js";
import { Card } from "../ui/layout.js";
import type { ShownNode } from "./nodes.js";

const STATES = ["held", "incoming", "outgoing", "unreachable"] as const;
/** The part of the circle that is left open for the letters. */
const GAP = 0.08;

export function Ring({ nodes, places }: { nodes: ShownNode[]; places: readonly PartitionPlace[] }) {
  const width = Math.min(64 / nodes.length, 14);
  return (
    <Card title="Partition ring">
      <svg
        className="ring"
        viewBox="-100 -100 200 200"
        role="img"
        aria-label="Partitions by node; the table of nodes has the counts"
      >
        {nodes.map((node, at) => {
          const radius = 100 - width * (at + 0.5);
          const states = places.map((place) => stateOf(node, place));
          return (
            <g key={node.id} strokeWidth={width * 0.7}>
              <path className="track" d={arcs(radius, [true])} />
              {STATES.map((state) => (
                <path
                  key={state}
                  className={state}
                  d={arcs(
                    radius,
                    states.map((each) => each === state),
                  )}
                />
              ))}
              <text y={-radius} fontSize={width * 0.65}>
                {node.letter}
              </text>
            </g>
          );
        })}
      </svg>
      <ul className="legend">
        {STATES.map((state) => (
          <li key={state} className={state}>
            {sentence(state)}
          </li>
        ))}
      </ul>
    </Card>
  );
}

function stateOf({ index, isUp }: ShownNode, { replicas, next }: PartitionPlace) {
  if (!replicas.includes(index)) return next.includes(index) ? "incoming" : undefined;
  if (next.length > 0 && !next.includes(index)) return "outgoing";
  return isUp ? "held" : "unreachable";
}

/** One arc for each run of marked partitions, so that no seams show. */
function arcs(radius: number, marks: readonly boolean[]): string {
  const angle = (at: number) => 2 * Math.PI * (GAP / 2 + ((1 - GAP) * at) / marks.length);
  const point = (at: number) =>
    `${(radius * Math.sin(angle(at))).toFixed(2)} ${(-radius * Math.cos(angle(at))).toFixed(2)}`;
  let [path, from] = ["", 0];
  marks.forEach((isMarked, at) => {
    if (!isMarked) from = at + 1;
    else if (!marks[at + 1]) {
      const isLarge = angle(at + 1) - angle(from) > Math.PI;
      path += `M${point(from)}A${radius} ${radius} 0 ${Number(isLarge)} 1 ${point(at + 1)}`;
    }
  });
  return path;
}
