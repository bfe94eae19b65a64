/** Edits a bucket's settings as text, so that comments survive and the file stays usable with the CLI. */

import { useMutation } from "@tanstack/react-query";
import type { BucketChange, BucketInfo } from "holdfast";
import { Plus } from "lucide-react";
import { useState } from "react";
import { isJson, settingsOf } from "../buckets/settings.js";
import { ExpiryPreview } from "../history/expiry-preview.js";
import { useSession } from "../session/session.js";
import { Button } from "../ui/controls.js";
import { Card } from "../ui/layout.js";
import { Badge, ErrorNotice, Notice, type Tone } from "../ui/states.js";
import { useUnloadWarning } from "../ui/use-unload-warning.js";
import { BucketPage } from "./bucket-page.js";
import { canAdd, TEMPLATES, withTemplate } from "./templates.js";
import { TryRequest } from "./try-request.js";

interface Draft {
  text: string;
  /** The stored settings when editing began. */
  base: string;
}

export function RulesView() {
  const { hasToken } = useSession();
  return (
    <BucketPage view="rules" subtitle="A user's request is allowed if any rule allows it.">
      {(bucket) => (
        <>
          {!hasToken && (
            <Notice tone="warn">
              This cluster has no authentication, so rules are not enforced. Only bucket limits and CORS origins apply.
            </Notice>
          )}
          <RuleEditor key={bucket.name} bucket={bucket} />
        </>
      )}
    </BucketPage>
  );
}

function RuleEditor({ bucket: { name, config } }: { bucket: BucketInfo }) {
  const { buckets, queries } = useSession();
  const [draft, setDraft] = useDraft(name);
  const text = draft?.text ?? (isJson(config) ? JSON.stringify(JSON.parse(config), null, 2) : config);
  const edit = (next: string) => setDraft({ text: next, base: draft?.base ?? config });
  const save = useMutation({
    mutationFn: async (): Promise<BucketChange> => {
      // Settings have no conditional write. This catches all but simultaneous edits.
      const stored = (await buckets.list()).find((each) => each.name === name)?.config ?? "";
      if (stored !== draft?.base) {
        setDraft({ text, base: stored });
        throw new Error(
          "The rules were changed elsewhere. Discard your edits to see them, or save again to overwrite them.",
        );
      }
      const change = await buckets.configure(name, text);
      await queries.invalidateQueries({ queryKey: ["buckets"] });
      setDraft(null);
      return change;
    },
    onError: () => queries.invalidateQueries({ queryKey: ["buckets"] }),
  });
  const settings = settingsOf(text);
  const badge = draft ? <Badge tone="warn">Unsaved changes</Badge> : save.isSuccess && <Badge tone="good">Saved</Badge>;
  return (
    <div className="columns">
      <Card title="Settings and rules" action={<span role="status">{badge}</span>}>
        <textarea
          className="mono"
          aria-label="Rules in TOML or JSON"
          rows={16}
          spellCheck={false}
          autoCapitalize="off"
          readOnly={save.isPending}
          placeholder="# No rules yet. Write TOML or JSON, or add a template below."
          value={text}
          onChange={(event) => edit(event.target.value)}
        />
        {!isJson(text) && (
          <div className="row wrap">
            {Object.entries(TEMPLATES).map(([label, template]) => (
              <Button
                key={label}
                icon={Plus}
                disabled={save.isPending || !canAdd(text, template)}
                onClick={() => edit(withTemplate(text, template))}
              >
                {label}
              </Button>
            ))}
          </div>
        )}
        <ErrorNotice error={draft && save.error} />
        {!draft && save.data && <SavedChange {...save.data} />}
        <div className="row end">
          <Button
            disabled={!draft || save.isPending}
            onClick={() => {
              setDraft(null);
              save.reset();
            }}
          >
            Discard
          </Button>
          <Button tone="primary" disabled={!draft} busy={save.isPending} onClick={() => save.mutate()}>
            Save rules
          </Button>
        </div>
      </Card>
      <TryRequest bucket={name} config={text} />
      {(settings?.trash || settings?.expire) && <ExpiryPreview bucket={name} config={text} />}
    </div>
  );
}

function SavedChange({ changes, warnings }: BucketChange) {
  return (
    <>
      <SentenceList tone="warn" title="Saved with warnings" lines={warnings} />
      <SentenceList tone="neutral" title="What changed" lines={changes} />
    </>
  );
}

function SentenceList({ tone, title, lines }: { tone: Tone; title: string; lines: readonly string[] }) {
  if (lines.length === 0) return null;
  return (
    <Notice tone={tone}>
      <strong>{title}</strong>
      <ul className="bullets">
        {[...new Set(lines)].map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    </Notice>
  );
}

/** Kept in the session's cache too, so that it survives a visit to another view. */
function useDraft(bucket: string) {
  const { queries } = useSession();
  const [draft, setDraft] = useState(queries.getQueryData<Draft | null>(["draft", bucket]));
  useUnloadWarning(Boolean(draft));
  const keep = (next: Draft | null) => {
    queries.setQueryDefaults(["draft"], { gcTime: Infinity });
    queries.setQueryData(["draft", bucket], next);
    setDraft(next);
  };
  return [draft, keep] as const;
}
