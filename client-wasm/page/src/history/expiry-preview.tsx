/** Asks the nodes what the expiry rules in the editor would delete. */

import { useQuery } from "@tanstack/react-query";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { Button, Form, Select } from "../ui/controls.js";
import { formatBytes, plural, sentence } from "../ui/format.js";
import { Card } from "../ui/layout.js";
import { Badge, ErrorNotice, Notice } from "../ui/states.js";
import { firstItems } from "./first-items.js";

const TIMES = { Now: "", "In 1 day": "1d", "In 7 days": "7d", "In 30 days": "30d", "In 90 days": "90d", "In 1 year": "365d" };
type Time = keyof typeof TIMES;
const ENTRIES_MAX = 100;

export function ExpiryPreview({ bucket, config }: { bucket: string; config: string }) {
  const { admin } = useSession();
  const [time, setTime] = useState<Time>("Now");
  const ahead = TIMES[time];
  // It scans the bucket, so it runs only on demand. An edit cancels it and hides its result.
  const { data, error, isFetching, refetch } = useQuery({
    queryKey: ["expiry", bucket, config, ahead],
    queryFn: ({ signal }) => firstItems(admin.expire(bucket, { signal, dryRun: true, config, ...(ahead && { ahead }) }), ENTRIES_MAX),
    enabled: false,
    gcTime: 0,
  });
  return (
    <Card title="Preview expiry">
      <p className="muted">Lists what the rules in the editor would delete of today's files. It deletes nothing.</p>
      <Form className="pair" onSubmit={refetch}>
        <Select label="When" value={time} options={Object.keys(TIMES) as Time[]} onValue={setTime} />
        <Button type="submit" busy={isFetching}>
          Preview expiry
        </Button>
      </Form>
      <ErrorNotice error={error} />
      {data?.items.length === 0 && <Notice tone="neutral">Nothing would be deleted.</Notice>}
      {data && data.items.length > 0 && (
        <>
          <strong role="status">
            {data.hasMore && "More than "}
            {plural(data.items.length, "item")} would be deleted
          </strong>
          {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it */}
          <ul className="changes" aria-label="Would expire" tabIndex={0}>
            {data.items.map(({ key, kind, id, size, rule }) => (
              <li key={`${kind}:${id}:${key}`} className="row">
                <div className="grow">
                  <span className="mono">{key}</span>
                  <small>{[formatBytes(size), rule].filter(Boolean).join(", by ")}</small>
                </div>
                <Badge tone={kind === "object" ? "warn" : "neutral"}>{sentence(kind)}</Badge>
              </li>
            ))}
          </ul>
        </>
      )}
    </Card>
  );
}
