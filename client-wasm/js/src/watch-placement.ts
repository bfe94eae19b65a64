/** Chooses the stream for a new listing. A request cannot be extended, so a stream that takes one resends all its others. */

import type { WatchStream } from "./watch-stream.js";

/** A node's limit for one request. */
const SCOPES_MAX = 64;
/** Two visible tabs fit into the four seats of watch-seat.ts. A seat is worth more than resending about 16 kB. */
const FEW_CONNECTIONS = { streamsMax: 2, resentMax: 100 };
/** Each stream costs a node memory and heartbeats. */
const MANY_CONNECTIONS = { streamsMax: 8, resentMax: 0 };

/** One of a user's `streams`, or undefined if the listing should get a new one. */
export function streamToExtend(streams: readonly WatchStream[], hasFewConnections: boolean): WatchStream | undefined {
  const { streamsMax, resentMax } = hasFewConnections ? FEW_CONNECTIONS : MANY_CONNECTIONS;
  const [cheapest] = streams.filter(({ views }) => views.size < SCOPES_MAX).sort((a, b) => entriesOf(a) - entriesOf(b));
  return cheapest && (streams.length >= streamsMax || entriesOf(cheapest) <= resentMax) ? cheapest : undefined;
}

/** A view without listeners is about to be dropped. */
function entriesOf({ views }: WatchStream): number {
  return [...views].reduce((sum, { listeners, snapshot }) => sum + (listeners.size && snapshot.objects.length + snapshot.prefixes.length), 0);
}
