/** Edits a hook's filters. Each keeps the id that S3 may have given it. */

import type { HookFilter } from "holdfast/admin";
import { Plus, X } from "lucide-react";
import { Button, Checkbox, Field, IconButton } from "../ui/controls.js";
import { Notice } from "../ui/states.js";
import { KINDS } from "./labels.js";

type Filter = Required<HookFilter>;

/** The nodes' limit. */
const FILTERS_MAX = 32;
const BLANK: Filter = { prefix: "", suffix: "", kinds: KINDS, id: "" };

export function FilterFields({ value: filters, onValue }: { value: readonly Filter[]; onValue(filters: Filter[]): void }) {
  return (
    <>
      {filters.map((filter, at) => (
        <FilterRow
          // biome-ignore lint/suspicious/noArrayIndexKey: filters have no identity, and their rows hold no state.
          key={at}
          number={at + 1}
          filter={filter}
          onChange={(change) => onValue(filters.map((each, index) => (index === at ? { ...each, ...change } : each)))}
          onRemove={() => onValue(filters.filter((_, index) => index !== at))}
        />
      ))}
      <div className="row">
        <small className="grow">{filters.length === 0 ? "Without filters, every event is sent." : "An event is sent once if any filter matches."}</small>
        <Button icon={Plus} disabled={filters.length >= FILTERS_MAX} onClick={() => onValue([...filters, BLANK])}>
          Add filter
        </Button>
      </div>
    </>
  );
}

interface RowProps {
  number: number;
  filter: Filter;
  onChange(change: HookFilter): void;
  onRemove(): void;
}

function FilterRow({ number, filter: { prefix, suffix, kinds }, onChange, onRemove }: RowProps) {
  return (
    <fieldset className="card hook-filter" aria-label={`Filter ${number}`}>
      <div className="pair">
        <Field label="Prefix" placeholder="Any" value={prefix} onValue={(value) => onChange({ prefix: value })} />
        <Field label="Suffix" placeholder="Any" value={suffix} onValue={(value) => onChange({ suffix: value })} />
        <IconButton icon={X} label={`Remove filter ${number}`} onClick={onRemove} />
      </div>
      {KINDS.map((kind) => (
        <Checkbox
          key={kind}
          label={kind}
          checked={kinds.includes(kind)}
          onValue={(isOn) => onChange({ kinds: isOn ? [...kinds, kind] : kinds.filter((each) => each !== kind) })}
        />
      ))}
      {kinds.length === 0 && <Notice tone="warn">Choose at least one kind of event.</Notice>}
    </fieldset>
  );
}
