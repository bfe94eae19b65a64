/** A bucket's quotas and their usage, from one listing of the bucket. */

import { useQuery } from "@tanstack/react-query";
import type { BucketInfo } from "holdfast";
import { type UsageReport, usage } from "holdfast/admin";
import { Gauge, RefreshCw } from "lucide-react";
import { parseSize, settingsOf } from "../buckets/settings.js";
import { useSession } from "../session/session.js";
import { hrefOf } from "../shell/route.js";
import { Button } from "../ui/controls.js";
import { formatBytes, formatDate, formatNumber } from "../ui/format.js";
import { Stat, Table } from "../ui/layout.js";
import { Empty, Loaded } from "../ui/states.js";
import { BucketPage } from "./bucket-page.js";

/** A rule for users' folders has a row for each user. */
const ROWS_MAX = 200;

interface Quota {
  source: string;
  prefix: string;
  bytesMax: number;
  /** Matches the expanded prefix at the start of a key. */
  pattern: RegExp;
}

export function QuotasView() {
  return (
    <BucketPage view="quotas" subtitle="Storage used, against the soft limits in the bucket's rules.">
      {(bucket) => <BucketUsage bucket={bucket} />}
    </BucketPage>
  );
}

function BucketUsage({ bucket: { name, config } }: { bucket: BucketInfo }) {
  const store = useSession().store(name);
  const quotas = quotasOf(config);
  const groupsOf = (key: string) => quotas.flatMap(({ pattern }) => pattern.exec(key)?.[0] ?? []);
  const query = useQuery({
    queryKey: ["usage", name, config],
    queryFn: ({ signal }) => usage(store, "", { signal, groupsOf }),
  });
  return (
    <Loaded query={query}>
      {(report) => (
        <>
          <div className="stats">
            <Stat label="Objects" value={formatNumber(report.objects)} note={formatDate(query.dataUpdatedAt)} />
            <Stat label="Size" value={formatBytes(report.bytes)} note="Before replication" />
            <Stat
              label="Counted for quotas"
              value={formatBytes(report.chargedBytes)}
              note="At least 1 KiB per object"
            />
          </div>
          <div className="row end">
            <Button icon={RefreshCw} busy={query.isFetching} onClick={() => query.refetch()}>
              Recount
            </Button>
            <a className="button" href={hrefOf("rules", name)}>
              Edit quotas
            </a>
          </div>
          {quotas.length === 0 ? (
            <Empty icon={Gauge} title="No quotas">
              Add a quota to the bucket or to one of its rules.
            </Empty>
          ) : (
            <QuotaTable quotas={quotas} report={report} />
          )}
        </>
      )}
    </Loaded>
  );
}

function QuotaTable({ quotas, report }: { quotas: Quota[]; report: UsageReport }) {
  const rows = quotas.flatMap((quota) => {
    const groups = [...report.groups].filter(([prefix]) => quota.pattern.exec(prefix)?.[0] === prefix);
    if (groups.length === 0) return [{ ...quota, objects: 0, chargedBytes: 0, share: 0 }];
    return groups.map(([prefix, used]) => ({
      ...quota,
      ...used,
      prefix,
      share: used.chargedBytes / Math.max(1, quota.bytesMax),
    }));
  });
  return (
    <>
      <Table
        label="Quotas"
        rows={rows.sort((a, b) => b.share - a.share).slice(0, ROWS_MAX)}
        keyOf={({ source, prefix }) => `${source}:${prefix}`}
        columns={{
          prefix: ({ prefix }) => <strong>{prefix || "Whole bucket"}</strong>,
          "set by": ({ source }) => source,
          objects: ({ objects }) => formatNumber(objects),
          usage: ({ chargedBytes, bytesMax, share }) => (
            <>
              {formatBytes(chargedBytes)} of {formatBytes(bytesMax)} ({Math.round(100 * share)}%)
              <progress aria-label="Quota used" className={share >= 0.9 ? "critical" : ""} value={share} />
            </>
          ),
        }}
      />
      {rows.length > ROWS_MAX && (
        <small>
          Showing the {ROWS_MAX} fullest of {formatNumber(rows.length)} prefixes.
        </small>
      )}
    </>
  );
}

function quotasOf(config: string): Quota[] {
  const settings = settingsOf(config);
  return [{ prefix: "", quota: settings?.quota }, ...(settings?.allow ?? [])].flatMap(({ prefix, quota }, at) => {
    if (quota === undefined || quota === null) return [];
    const literals = prefix.split(/\{[^}]+\}/).map((part) => part.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
    return {
      source: at === 0 ? "Bucket settings" : `Rule ${at}`,
      prefix,
      bytesMax: parseSize(quota),
      pattern: new RegExp(`^${literals.join("[^/]+")}`),
    };
  });
}
