// A node's memory, as its metrics and the kernel report it.

import { readFile } from "node:fs/promises";

import { MIB } from "./accounts.mjs";

/** Resolves to each budget's `name`, `heldBytes` and `capacityBytes`. */
export async function budgetsOf(node) {
  const metric = await node.metrics();
  const held = new Map(metric("holdfast_budget_held_bytes"));
  return metric("holdfast_budget_capacity_bytes").map(([labels, capacityBytes]) => ({
    name: labels.match(/budget="(.*?)"/)[1],
    heldBytes: held.get(labels),
    capacityBytes,
  }));
}

/** The resident set: `nowBytes`, and `peakBytes` since the node started. */
export async function residentOf(node) {
  const status = await readFile(`/proc/${node.program.pid}/status`, "utf8");
  const bytes = (name) => 1024 * Number(status.match(new RegExp(`${name}:\\s*(\\d+) kB`))[1]);
  return { nowBytes: bytes("VmRSS"), peakBytes: bytes("VmHWM") };
}

export const mib = (bytes) => `${(bytes / MIB).toFixed(1)} MiB`;

export const describe = (budgets) => budgets.map(({ name, heldBytes }) => `${heldBytes} bytes of ${name}`).join(", ");
