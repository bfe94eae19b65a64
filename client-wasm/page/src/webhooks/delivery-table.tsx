import type { Delivery } from "holdfast/admin";
import { RotateCcw, Trash2 } from "lucide-react";
import { IconButton } from "../ui/controls.js";
import { formatNumber, formatTime, sentence } from "../ui/format.js";
import { Table } from "../ui/layout.js";
import { Answer } from "./answer.js";
import type { DeliveryAction } from "./delivery-dialog.js";

export function DeliveryTable({ deliveries, onAction }: { deliveries: Delivery[]; onAction(action: DeliveryAction): void }) {
  return (
    <Table
      label="Deliveries"
      rows={deliveries}
      keyOf={({ id }) => id}
      columns={{
        event: ({ id, kind, key, time }) => (
          <>
            <strong>{key}</strong>
            <small>
              {sentence(kind)} {formatTime(time)}
            </small>
            <small>{id}</small>
          </>
        ),
        attempts: ({ attempts, nextAttempt }) => (
          <>
            {formatNumber(attempts)}
            {nextAttempt && <small>Next: {formatTime(nextAttempt)}</small>}
          </>
        ),
        "last answer": ({ lastAnswer }) => (lastAnswer ? <Answer answer={lastAnswer} /> : "None yet"),
        actions: (target) => (
          <span className="row end">
            <IconButton icon={RotateCcw} label={`Replay ${target.key}`} onClick={() => onAction({ verb: "Replay", target })} />
            <IconButton icon={Trash2} label={`Discard ${target.key}`} onClick={() => onAction({ verb: "Discard", target })} />
          </span>
        ),
      }}
    />
  );
}
