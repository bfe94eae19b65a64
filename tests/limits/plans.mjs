// Which waves to send. A plan has a `name`, the `options` of its wave, the `quietMs` after which that has risen, and
// `requests`: the arguments of `Wave.add`.

import { MIB } from "./accounts.mjs";
import { MISUSES } from "./misuse.mjs";

/** More than a quarter of the largest budget. */
const OVER_SHARE_BYTES = 144 * MIB;
/** More than `user-requests`, and with a MiB each more than a quarter of a budget. */
const CROWD = 160;
/** These have two forms, which alternate. */
const PAIRED_MISUSES = ["oversized", "abandoned"];

/** Every route in turn, with a few requests of every misuse at once. */
export function everyRoute(routes) {
  return [...byName(routes)].map(([name, variants]) => {
    const few = (misuse) => transports(variants).map((way) => ({ ...way, misuse, count: PAIRED_MISUSES.includes(misuse) ? 2 : 1 }));
    const requests = Object.keys(MISUSES).flatMap(few);
    // One body is long enough to show a missing cap. Over HTTP/2 the refusal arrives early, and ends it.
    const long = requests.find(({ misuse, protocol }) => misuse === "never-ending" && protocol === "h2");
    long.bodyBytesMax = OVER_SHARE_BYTES;
    return { name, quietMs: 50, requests };
  });
}

/** Every route in turn, with a crowd of each misuse in turn. */
export function everyRouteAtLength(routes) {
  return [...byName(routes)].flatMap(([name, variants]) => Object.keys(MISUSES).map((misuse) => crowd(name, variants, misuse)));
}

/** The routes with large requests or responses, each with a crowd that would fill a budget. */
export function budgetFillers(routes) {
  return [...byName(routes.filter(({ buffers }) => buffers))].map(([name, variants]) =>
    crowd(name, variants, variants[0].buffers === "request" ? "slow" : "unread"),
  );
}

/**
 * One unary call that streams a whole budget of messages and stays open. A node without a cap per request refuses only
 * the call that overflows the budget, so one call stops just short of that, allowing for the node's overhead per frame.
 */
export function endlessUnaryCalls(routes) {
  return ["Objects/Put", "Objects/Get"].flatMap((rpc) =>
    [509, 512].map((messages) => ({
      name: `${rpc} with ${messages} MiB`,
      options: { ignoresRefusals: true },
      quietMs: 500,
      requests: [{ route: byName(routes).get(rpc)[0], protocol: "h2", misuse: "never-ending", count: 1, bodyBytesMax: messages * MIB }],
    })),
  );
}

/** Bodies that wait in the flow-control windows of many HTTP/2 connections take memory too. */
export function fullWindows(routes) {
  return ["Objects/Put", "PUT /o/ inline"].map((name) => ({
    name: `${name} in full windows`,
    options: { streamsPerConnection: 16 },
    quietMs: 500,
    requests: [{ route: byName(routes).get(name)[0], protocol: "h2", misuse: "slow", count: 48 * 16 }],
  }));
}

/** Requests that send one byte and stay open take memory even after a refusal, and HTTP/2 makes thousands cheap. */
export function openStreams(routes) {
  const names = ["Objects/Get", "S3 PutObject wrongly signed"];
  return [...byName(routes.filter(({ name }) => names.includes(name)))].map(([name, [route]]) => ({
    name: `${name} in open streams`,
    options: { streamsPerConnection: 1_000 },
    quietMs: 500,
    requests: [{ route: { ...route, opening: Buffer.alloc(1) }, protocol: "h2", misuse: "never-ending", count: 4_000, bodyBytesMax: 1 }],
  }));
}

function crowd(name, variants, misuse) {
  const ways = transports(variants);
  // Fewer of the largest requests fill a budget as well.
  const size = misuse === "slow" ? Math.min(CROWD, (2 * OVER_SHARE_BYTES) / variants[0].largest.length) : CROWD;
  const requests = ways.map((way) => ({ ...way, misuse, count: Math.ceil(size / ways.length), bodyBytesMax: OVER_SHARE_BYTES }));
  return { name: `${name} ${misuse}`, options: { bytesMax: 2 * OVER_SHARE_BYTES }, quietMs: 200, requests };
}

function transports(variants) {
  return variants.flatMap((route) => route.protocols.map((protocol) => ({ route, protocol })));
}

/** gRPC and grpc-web are variants of one name. */
function byName(routes) {
  const groups = new Map();
  for (const route of routes) groups.set(route.name, [...(groups.get(route.name) ?? []), route]);
  return groups;
}
