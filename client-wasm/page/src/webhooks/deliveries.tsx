/** A hook's pending or failed deliveries, to replay or discard singly or all at once. */

import type { DeliveryState, Hook } from "holdfast/admin";
import { CircleCheck, RotateCcw, Trash2 } from "lucide-react";
import { useState } from "react";
import { Button } from "../ui/controls.js";
import { sentence } from "../ui/format.js";
import { Empty, Loaded, Notice } from "../ui/states.js";
import { type DeliveryAction, DeliveryDialog } from "./delivery-dialog.js";
import { DeliveryTable } from "./delivery-table.js";
import { formatCount } from "./labels.js";
import { useDeliveries } from "./use-webhooks.js";

const STATES = ["pending", "failed"] as const;

export function Deliveries({ hook }: { hook: Hook }) {
  const [state, setState] = useState<DeliveryState>(hook.failed ? "failed" : "pending");
  const [action, setAction] = useState<DeliveryAction>();
  const [report, setReport] = useState("");
  const query = useDeliveries(hook.name, state);
  const isEmpty = !query.data?.items.length;
  const onAction = (next: DeliveryAction) => {
    setReport("");
    setAction(next);
  };
  return (
    <>
      <h2>Deliveries</h2>
      <div className="row wrap filters">
        <div className="row">
          {STATES.map((each) => (
            <Button key={each} aria-pressed={each === state} onClick={() => setState(each)}>
              {sentence(each)} ({formatCount(hook[each])})
            </Button>
          ))}
        </div>
        <div className="row">
          <Button icon={RotateCcw} disabled={isEmpty} onClick={() => onAction({ verb: "Replay", target: state })}>
            Replay all
          </Button>
          <Button icon={Trash2} disabled={isEmpty} onClick={() => onAction({ verb: "Discard", target: state })}>
            Discard all
          </Button>
        </div>
      </div>
      {report && <Notice tone="good">{report}</Notice>}
      <Loaded query={query}>
        {({ items, hasMore }) => (
          <>
            {hasMore && <small>Showing the oldest {items.length}. “Replay all” and “Discard all” also cover the rest.</small>}
            {isEmpty ? <Empty icon={CircleCheck} title={`No ${state} deliveries`} /> : <DeliveryTable deliveries={items} onAction={onAction} />}
          </>
        )}
      </Loaded>
      {action && <DeliveryDialog name={hook.name} {...action} onDone={setReport} onClose={() => setAction(undefined)} />}
    </>
  );
}
