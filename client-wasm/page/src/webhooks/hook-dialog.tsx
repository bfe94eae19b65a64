/** The form that adds a webhook or edits one, followed by a new hook's secret and any warnings. */

import type { Hook, SavedHook } from "holdfast/admin";
import { useId, useRef, useState } from "react";
import { useBuckets } from "../buckets/use-buckets.js";
import { useSession } from "../session/session.js";
import { Field, Select } from "../ui/controls.js";
import { ActionDialog, InfoDialog } from "../ui/dialog.js";
import { sentence } from "../ui/format.js";
import { Notice } from "../ui/states.js";
import { FilterFields } from "./filter-fields.js";
import { FORMATS } from "./labels.js";
import { Secret } from "./secret-dialog.js";
import { useRefresh } from "./use-webhooks.js";

type Draft = Pick<Hook, "name" | "bucket" | "url" | "filters" | "format" | "retryFor">;

const BLANK: Draft = { name: "", bucket: "", url: "", filters: [], format: "holdfast", retryFor: "3d" };

export function HookDialog({ hook, onClose }: { hook?: Hook; onClose(): void }) {
  const { admin } = useSession();
  const refresh = useRefresh();
  const [draft, setDraft] = useState(hook ?? BLANK);
  const [isSaved, setSaved] = useState(false);
  const report = useRef<SavedHook>(null);
  const save = async (signal: AbortSignal) => {
    const name = draft.name.trim();
    // Setting a hook replaces the one of that name, or creates it.
    const current = (await admin.listHooks({ signal })).find((each) => each.name === name);
    if (current && !hook) throw new Error("A webhook with this name already exists.");
    if (hook && !current) throw new Error("This webhook was deleted meanwhile.");
    if (hook && current && fingerprint(current) !== fingerprint(hook)) {
      await refresh();
      throw new Error("This webhook was changed elsewhere, so nothing was saved. Close this dialog, and open it again.");
    }
    const saved = await admin.setHook({ ...draft, name, bucket: draft.bucket.trim(), disabled: current?.disabled ?? false }, { signal });
    if (!hook || saved.warnings.length > 0) report.current = saved;
    await refresh();
  };
  if (isSaved && report.current) {
    return (
      <InfoDialog title="Webhook saved" onClose={onClose}>
        {report.current.warnings.length > 0 && <Notice tone="warn">{report.current.warnings.map(sentence).join("\n")}</Notice>}
        {!hook && <Secret secret={report.current.secret} />}
      </InfoDialog>
    );
  }
  return (
    <ActionDialog
      title={hook ? `Edit ${hook.name}` : "New webhook"}
      confirm="Save webhook"
      disabled={draft.filters.some(({ kinds }) => kinds.length === 0)}
      action={save}
      onClose={() => (report.current ? setSaved(true) : onClose())}
    >
      <HookFields draft={draft} isNew={!hook} onDraft={setDraft} />
    </ActionDialog>
  );
}

/** Covers the settings that saving replaces. The queue's counts change by themselves, and saving keeps `disabled`. */
function fingerprint({ bucket, url, filters, format, retryFor }: Draft): string {
  return JSON.stringify([bucket, url, filters, format, retryFor]);
}

function HookFields({ draft, isNew, onDraft }: { draft: Draft; isNew: boolean; onDraft(draft: Draft): void }) {
  const listId = useId();
  const buckets = useBuckets().data ?? [];
  const bind = <Name extends keyof Draft>(name: Name) => ({
    value: draft[name],
    onValue: (value: Draft[Name]) => onDraft({ ...draft, [name]: value }),
  });
  return (
    <>
      <div className="pair">
        {isNew && <Field label="Name" required {...bind("name")} />}
        <Field label="Bucket" required list={listId} {...bind("bucket")} />
      </div>
      <datalist id={listId}>
        {buckets.map(({ name }) => (
          <option key={name} value={name} />
        ))}
      </datalist>
      <Field label="URL" type="url" required placeholder="https://app.example/hooks/files" {...bind("url")} />
      <div className="pair">
        <Select label="Format" options={["holdfast", "s3"]} labels={FORMATS} {...bind("format")} />
        <Field label="Retry for" required pattern="\d+(\.\d+)? ?[smhd]" title="Such as 90m, 12h or 3d. At most 30d." {...bind("retryFor")} />
      </div>
      <FilterFields {...bind("filters")} />
    </>
  );
}
