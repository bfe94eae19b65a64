/** Takes an operation through its stages: load the core, wait for the network, learn the topology, wait in the queue, call. */

import { unless } from "./abort.js";
import { authorizedCall } from "./authorized-call.js";
import type { Client } from "./client.js";
import { attributed } from "./failure.js";
import type { Load, Ticket } from "./flow-queue.js";
import { type Limits, limitsOf } from "./limits.js";
import { PLACEHOLDER_OP } from "./mutation.js";
import { type Envelope, loadOf, type Operation } from "./operation.js";
import { text } from "./words.js";

/** For encoding a request only to validate or measure it. */
export const DRY_RUN: Envelope = { op: PLACEHOLDER_OP, retry: true, url: "", attempt: 1 };

/** Carries an operation out. `held`: a ticket that the caller already has for it, which this releases. */
export function run<T>(client: Client, operation: Operation<T>, given: Limits, held?: Ticket): Promise<T> {
  return client.firstReads.run(client, operation, given, (limits) => runInCore(client, operation, limits, held));
}

async function runInCore<T>(client: Client, operation: Operation<T>, given: Limits, held?: Ticket): Promise<T> {
  const key = text(operation.key, "the key");
  let [ticket, limits] = [held, given];
  try {
    if (ticket === undefined || ticket.id === 0) {
      await client.load(limits);
      const needsTopology = operation.mutation !== undefined && !client.discovery.isReady;
      if (needsTopology || client.monitor.isWaiting) {
        // An invalid request fails without waiting for a node.
        client.handle.use((core) => operation.encode(core, DRY_RUN));
        await (needsTopology ? client.discovery : client.monitor).ready(limits);
      }
      ({ ticket, limits } = await admit(client, loadOf(operation), limits));
    }
    if (operation.prepare !== undefined) {
      await unless(limits.signal, operation.prepare());
    }
    return await authorizedCall(client, operation, limits, ticket);
  } catch (error) {
    throw error === limits.signal?.reason ? error : attributed(error, key, operation.mutation, operation.source);
  } finally {
    ticket?.release();
  }
}

/** Waits for a ticket. A paused put gives up its turn; when it is resumed, it queues again and its timeout restarts. */
export async function admit(client: Client, load: Load, given: Limits): Promise<{ ticket: Ticket; limits: Limits }> {
  const { timeoutMs, signal, gate } = given;
  const isPaused = (): boolean => gate?.isPaused === true;
  for (let limits = given; ;) {
    if (gate?.isPaused === true) {
      await unless(signal, gate.ready());
      limits = { ...given, deadline: Math.max(given.deadline, limitsOf(timeoutMs).deadline) };
    }
    try {
      const ticket = await client.queue.enter(load, limits);
      if (!isPaused()) {
        return { ticket, limits };
      }
      ticket.release();
    } catch (error) {
      if (!isPaused()) {
        throw error;
      }
    }
  }
}
