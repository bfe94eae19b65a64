/** Converts the generated messages of the Hooks service to the public types. */

import type * as wire from "../generated/holdfast/v1/hooks_pb.js";
import type { HookEventKind } from "./hook-event.js";
import type * as api from "./hook-types.js";
import { pick } from "./replies.js";

const KINDS: readonly HookEventKind[] = ["created", "replaced", "deleted", "expired"];
const UNITS_S = [["d", 86_400], ["h", 3_600], ["m", 60]] as const;

export function hooksOf({ hooks }: wire.ListHooksResponse): api.Hook[] {
  return hooks.flatMap((status) => (status.hook ? [hookOf(status.hook, status)] : []));
}

function hookOf(hook: wire.Hook, status: wire.HookStatus): api.Hook {
  const seconds = Number(hook.retryForS);
  const [unit, length] = UNITS_S.find(([, each]) => seconds % each === 0) ?? (["s", 1] as const);
  return {
    ...pick(hook, "name", "bucket", "url", "disabled"),
    filters: hook.filters.map((filter) => ({
      ...pick(filter, "prefix", "suffix", "id"),
      kinds: filter.kinds.length === 0 ? [...KINDS] : (filter.kinds as HookEventKind[]),
    })),
    format: hook.format as api.Hook["format"],
    retryFor: `${seconds / length}${unit}`,
    ...pick(status, "pending", "failed"),
    oldest: status.oldest && deliveryOf(status.oldest),
  };
}

export function deliveryOf(delivery: wire.Delivery): api.Delivery {
  return {
    ...pick(delivery, "id", "bucket", "key", "attempts"),
    kind: delivery.kind as HookEventKind,
    time: new Date(Number(delivery.eventUnixMs)),
    lastAnswer: delivery.lastAnswer && answerOf(delivery.lastAnswer),
    nextAttempt: delivery.nextAttemptUnixMs === 0n ? undefined : new Date(Number(delivery.nextAttemptUnixMs)),
  };
}

export function answerOf({ status, text, unixMs, durationMs }: wire.HookAnswer): api.HookAnswer {
  return { ok: status >= 200 && status < 300, status, text, time: new Date(Number(unixMs)), durationMs };
}
