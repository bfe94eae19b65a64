/** A bucket's size and quotas, from the nodes' counters. */

import { keepPreviousData, useIsFetching, useQuery } from "@tanstack/react-query";
import type { BucketInfo } from "holdfast";
import { Gauge, RefreshCw, Search } from "lucide-react";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { hrefOf } from "../shell/route.js";
import { Button } from "../ui/controls.js";
import { formatBytes, formatDate, formatNumber } from "../ui/format.js";
import { Stat, Table } from "../ui/layout.js";
import { PrefixSearch } from "../ui/prefix-search.js";
import { Empty, Loaded } from "../ui/states.js";
import { BucketPage } from "./bucket-page.js";
import { type Quota, type QuotaRow, QuotaUsage, quotasOf } from "./quota-usage.js";

/** A rule for users' folders has a row for each user. */
const ROWS_MAX = 200;
/** Each folder costs a request and a counter on the nodes, so more are read only on demand. */
const FOLDERS_STEP = 500;

export function QuotasView() {
  return (
    <BucketPage view="quotas" subtitle="Storage used, against the quotas in the bucket's rules.">
      {(bucket) => <BucketUsage key={bucket.name} bucket={bucket} />}
    </BucketPage>
  );
}

function BucketUsage({ bucket: { name, config } }: { bucket: BucketInfo }) {
  const session = useSession();
  const store = session.store(name);
  const [usage] = useState(() => new QuotaUsage(store));
  const query = useQuery({ queryKey: ["usage", name], queryFn: ({ signal }) => store.usage("", { signal }) });
  const isFetching = useIsFetching({ queryKey: ["usage", name] }) > 0;
  const [search, setSearch] = useState("");
  const refresh = () => {
    usage.forget();
    void session.queries.invalidateQueries({ queryKey: ["usage", name] });
  };
  const quotas = quotasOf(config);
  return (
    <Loaded query={query}>
      {({ objects, bytes, chargedBytes, uploadBytes, versions, versionBytes }) => (
        <>
          <div className="stats">
            <Stat label="Objects" value={formatNumber(objects)} note={formatDate(query.dataUpdatedAt)} />
            <Stat label="Size" value={formatBytes(bytes)} note="Before replication" />
            {versions > 0 && (
              <Stat label="Old versions" value={formatBytes(versionBytes)} note={`${formatNumber(versions)}, with delete markers`} />
            )}
            <Stat label="Unfinished uploads" value={formatBytes(uploadBytes)} note="Until they end or expire" />
            <Stat label="Counted for quotas" value={formatBytes(chargedBytes)} note="At least 1 KiB per object" />
          </div>
          <div className="row wrap filters">
            {quotas.length > 0 && <PrefixSearch onSearch={setSearch} />}
            <div className="row">
              <Button icon={RefreshCw} busy={isFetching} onClick={refresh}>
                Refresh
              </Button>
              <a className="button" href={hrefOf("rules", name)}>
                Edit quotas
              </a>
            </div>
          </div>
          {quotas.length === 0 ? (
            <Empty icon={Gauge} title="No quotas">
              Add a quota to the bucket or to one of its rules.
            </Empty>
          ) : (
            <Quotas key={search} bucket={name} quotas={quotas} usage={usage} search={search} />
          )}
        </>
      )}
    </Loaded>
  );
}

interface QuotasProps {
  bucket: string;
  quotas: Quota[];
  usage: QuotaUsage;
  search: string;
}

function Quotas({ bucket, quotas, usage, search }: QuotasProps) {
  const [foldersMax, setFoldersMax] = useState(FOLDERS_STEP);
  const query = useQuery({
    queryKey: ["usage", bucket, quotas, search, foldersMax],
    queryFn: ({ signal }) => usage.report(quotas, search, foldersMax, signal),
    placeholderData: keepPreviousData,
  });
  return (
    <Loaded query={query}>
      {({ rows, hasMore }) => (
        <>
          {(hasMore || rows.length > ROWS_MAX) && (
            <div className="row filters">
              <small>
                The {ROWS_MAX} fullest of {hasMore && "the first "}
                {formatNumber(rows.length)} prefixes.
              </small>
              {hasMore && (
                <Button busy={query.isFetching} onClick={() => setFoldersMax(foldersMax + FOLDERS_STEP)}>
                  Check {FOLDERS_STEP} more
                </Button>
              )}
            </div>
          )}
          {rows.length === 0 ? <Empty icon={Search} title="No quota under this prefix" /> : <QuotaTable rows={rows} />}
        </>
      )}
    </Loaded>
  );
}

function QuotaTable({ rows }: { rows: readonly QuotaRow[] }) {
  const shares = rows.map((row) => ({ ...row, share: row.chargedBytes / Math.max(1, row.bytesMax) }));
  return (
    <Table
      label="Quotas"
      rows={shares.sort((a, b) => b.share - a.share).slice(0, ROWS_MAX)}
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
  );
}
