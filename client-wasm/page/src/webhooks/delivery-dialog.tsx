/** Confirms a replay or a discard. It names the event, because rows move as the queue drains. */

import type { Delivery, DeliveryChangeOptions, DeliveryState } from "holdfast/admin";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatTime, plural, sentence } from "../ui/format.js";
import { Facts } from "../ui/layout.js";
import { useRefresh } from "./use-webhooks.js";

const VERBS = {
  Replay: { call: "replayDeliveries", tone: "primary", done: "queued again", effect: "Sending starts now, and the retry period begins again." },
  Discard: { call: "discardDeliveries", tone: "danger", done: "discarded", effect: "A discarded event is never sent again. This cannot be undone." },
} as const;

export interface DeliveryAction {
  verb: keyof typeof VERBS;
  target: Delivery | DeliveryState;
}

interface Props extends DeliveryAction {
  name: string;
  onDone(report: string): void;
  onClose(): void;
}

export function DeliveryDialog({ name, verb, target, onDone, onClose }: Props) {
  const { admin } = useSession();
  const refresh = useRefresh();
  const [progress, setProgress] = useState(0);
  const { call, tone, done, effect } = VERBS[verb];
  const isAll = typeof target === "string";
  const run = async (signal: AbortSignal) => {
    const options: DeliveryChangeOptions = { signal, onProgress: ({ count }) => setProgress(count) };
    const total = await admin[call](name, isAll ? target : [target.id], options).finally(refresh);
    onDone(`${plural(total, "event")} ${done}.`);
  };
  return (
    <ActionDialog
      title={isAll ? `${verb} all ${target} deliveries?` : `${verb} this delivery?`}
      confirm={verb}
      tone={tone}
      progress={isAll && progress > 0 && `${plural(progress, "event")} ${done}`}
      action={run}
      onClose={onClose}
    >
      {!isAll && <Facts facts={{ Key: target.key, [sentence(target.kind)]: formatTime(target.time) }} />}
      <p>{effect}</p>
    </ActionDialog>
  );
}
