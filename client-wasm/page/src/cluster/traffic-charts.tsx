import { useQuery } from "@tanstack/react-query";
import type { FullStatus } from "holdfast/admin";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { formatBytes, formatDuration, formatNumber } from "../ui/format.js";
import { Card } from "../ui/layout.js";
import { Notice } from "../ui/states.js";
import { shownNodes } from "./nodes.js";
import { INTERVAL_MS, type Measure, type Point, Traffic } from "./traffic.js";

const SPAN_MS_MIN = 20_000;

export function TrafficCharts({ status }: { status: FullStatus }) {
  const { admin } = useSession();
  const [traffic] = useState(() => new Traffic(admin));
  const { data } = useQuery({
    queryKey: ["traffic"],
    queryFn: () => traffic.sample(status),
    refetchInterval: INTERVAL_MS,
    gcTime: 0,
  });
  const points = data?.points ?? [];
  const up = shownNodes(status).filter((node) => node.isUp).length;
  return (
    <>
      <div className="charts">
        <Chart
          title="Requests"
          points={points}
          series={{ Total: "requests" }}
          unit={10}
          format={(rate) => `${formatNumber(rate)}/s`}
        />
        <Chart
          title="Throughput"
          points={points}
          series={{ In: "bytesIn", Out: "bytesOut" }}
          unit={1_024}
          format={(rate) => `${formatBytes(rate)}/s`}
        />
        <Chart
          title="Latency"
          points={points}
          series={{ p50: "p50Seconds", p99: "p99Seconds" }}
          unit={0.005}
          format={(seconds) => `${formatNumber(seconds * 1_000)} ms`}
        />
      </div>
      {data && data.reached < up && (
        <Notice tone="neutral">
          The charts cover {data.reached} of {up} nodes. This browser needs to reach each node's /metrics at its own
          address.
        </Notice>
      )}
    </>
  );
}

interface ChartProps {
  title: string;
  points: Point[];
  series: Record<string, Measure>;
  /** The axis ends at this value times a power of two. */
  unit: number;
  format(value: number): string;
}

function Chart({ title, points, series, unit, format }: ChartProps) {
  const latest = points.at(-1);
  const endMs = latest?.unixMs ?? 0;
  const spanMs = Math.max(SPAN_MS_MIN, endMs - (points[0]?.unixMs ?? 0));
  const values = Object.values(series).flatMap((measure) => points.flatMap((point) => point[measure] ?? []));
  const top = unit * 2 ** Math.ceil(Math.log2(Math.max(unit, ...values) / unit));
  const line = (measure: Measure) =>
    points.map(({ unixMs, [measure]: value }, at) => {
      if (value === undefined) return "";
      const position = `${100 - (100 * (endMs - unixMs)) / spanMs} ${100 - (100 * value) / top}`;
      // The empty segment draws an isolated point as a dot.
      return points[at - 1]?.[measure] === undefined ? `M${position}h0` : `L${position}`;
    });
  return (
    <Card title={title}>
      <div className="chart">
        <small>{values.length > 0 ? format(top) : points.length < 2 ? "Collecting samples…" : "No data"}</small>
        <svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label={`${title} over time`}>
          <path className="track" d="M0 0H100M0 50H100M0 100H100" />
          {Object.values(series).map((measure, at) => (
            <path key={measure} className={`series-${at}`} d={line(measure).join("")} />
          ))}
        </svg>
        <div className="row">
          <small className="grow">{formatDuration(spanMs)} ago</small>
          <small>now</small>
        </div>
      </div>
      <ul className="legend">
        {Object.entries(series).map(([label, measure], at) => (
          <li key={label} className={`series-${at}`}>
            {label} <strong>{latest?.[measure] === undefined ? "–" : format(latest[measure])}</strong>
          </li>
        ))}
      </ul>
    </Card>
  );
}
