/** Loading, empty and error states, and status badges. */

import type { UseQueryResult } from "@tanstack/react-query";
import { CircleAlert, LoaderCircle, type LucideIcon } from "lucide-react";
import type { ReactNode } from "react";
import { Button } from "./controls.js";
import { messageOf } from "./errors.js";
import { formatDate } from "./format.js";

export type Tone = "good" | "warn" | "bad" | "neutral";

export function Badge({ tone = "neutral", children }: { tone?: Tone; children: ReactNode }) {
  return <span className={`badge ${tone}`}>{children}</span>;
}

/** Judged by the browser's clock. */
export function Expiry({ date }: { date: Date }) {
  if (date.getTime() > Date.now()) return formatDate(date);
  return (
    <>
      <Badge tone="bad">Expired</Badge>
      <small>{formatDate(date)}</small>
    </>
  );
}

export function Notice({ tone, children }: { tone: Tone; children: ReactNode }) {
  return (
    <div className={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      {children}
    </div>
  );
}

export function ErrorNotice({ error }: { error: unknown }) {
  return error ? <Notice tone="bad">{messageOf(error)}</Notice> : null;
}

export function Loading({ label = "Loading…" }: { label?: string }) {
  return (
    <div className="state" role="status">
      <LoaderCircle className="spin" />
      {label}
    </div>
  );
}

export function Empty({ icon: Icon, title, children }: { icon: LucideIcon; title: string; children?: ReactNode }) {
  return (
    <div className="state">
      <Icon />
      <h2>{title}</h2>
      {children}
    </div>
  );
}

export function Failure({
  title = "Could not load",
  error,
  onRetry,
  children,
}: {
  title?: string;
  error: unknown;
  onRetry(): void;
  children?: ReactNode;
}) {
  return (
    <Empty icon={CircleAlert} title={title}>
      <p role="alert">{messageOf(error)}</p>
      <Button onClick={() => onRetry()}>Try again</Button>
      {children}
    </Empty>
  );
}

/** Renders a query's data once it is there. */
export function Loaded<T>({ query, children }: { query: UseQueryResult<T>; children(data: T): ReactNode }) {
  if (query.isPending) return <Loading />;
  if (query.isLoadingError) return <Failure error={query.error} onRetry={query.refetch} />;
  return (
    <>
      {query.error && <Notice tone="bad">{messageOf(query.error)}. Showing the last known state.</Notice>}
      {children(query.data)}
    </>
  );
}
