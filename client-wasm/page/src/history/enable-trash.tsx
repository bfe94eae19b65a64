/** Adds `trash` to a bucket's settings, and leaves the rest of their text as it is. */

import { useState } from "react";
import { isJson } from "../buckets/settings.js";
import { useSession } from "../session/session.js";
import { Button, Select } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";

const PERIODS = { "1 day": "1d", "7 days": "7d", "30 days": "30d", "90 days": "90d", "1 year": "1y" };
type Period = keyof typeof PERIODS;

export function EnableTrash({ bucket }: { bucket: string }) {
  const { buckets, queries } = useSession();
  const [isOpen, setOpen] = useState(false);
  const [period, setPeriod] = useState<Period>("30 days");
  const enable = async () => {
    const config = (await buckets.list()).find(({ name }) => name === bucket)?.config ?? "";
    await buckets.configure(bucket, withTrash(config, PERIODS[period]));
    await queries.invalidateQueries({ queryKey: ["buckets"] });
    await queries.invalidateQueries({ queryKey: ["versioning", bucket] });
  };
  return (
    <>
      <Button tone="primary" onClick={() => setOpen(true)}>
        Turn on the trash
      </Button>
      {isOpen && (
        <ActionDialog title={`Turn on the trash of ${bucket}?`} confirm="Turn on" action={enable} onClose={() => setOpen(false)}>
          <Select
            label="Keep deleted and replaced files for"
            value={period}
            options={Object.keys(PERIODS) as Period[]}
            onValue={setPeriod}
          />
          <p>Old versions count towards quotas. Versioning can later be suspended, but not turned off.</p>
        </ActionDialog>
      )}
    </>
  );
}

/** An explicit `versioning = false` would contradict the trash. In TOML, bucket settings go above the first table. */
function withTrash(config: string, trash: string): string {
  if (isJson(config)) return JSON.stringify({ ...JSON.parse(config), versioning: undefined, trash });
  return `trash = "${trash}"\n${config.replace(/^[ \t]*versioning\s*=\s*false\b.*\n?/m, "")}`;
}
