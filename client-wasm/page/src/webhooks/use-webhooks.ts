/** The queries of the Webhooks view. Queues cannot be watched, so they are polled while the tab is visible. */

import { useQuery } from "@tanstack/react-query";
import type { DeliveryState } from "holdfast/admin";
import { firstItems } from "../history/first-items.js";
import { useSession } from "../session/session.js";

const POLLED = { refetchInterval: 5_000, gcTime: 0 };
/** Less than a page, so that one request also tells whether more follow. */
const DELIVERIES_MAX = 50;

export function useWebhooks() {
  const { admin } = useSession();
  return useQuery({ queryKey: ["webhooks"], queryFn: ({ signal }) => admin.listHooks({ signal }), ...POLLED });
}

export function useDeliveries(name: string, state: DeliveryState) {
  const { admin } = useSession();
  return useQuery({
    queryKey: ["webhooks", name, state],
    queryFn: ({ signal }) => firstItems(admin.listDeliveries(name, state, { signal }), DELIVERIES_MAX),
    ...POLLED,
  });
}

/** Reads the hooks and their deliveries again. */
export function useRefresh(): () => Promise<void> {
  const { queries } = useSession();
  return () => queries.invalidateQueries({ queryKey: ["webhooks"] });
}
