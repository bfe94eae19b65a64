/**
 * Runs a call with its user's token, and again if a node refuses it and a refresh gives another. Every try takes its token
 * when it leaves the queue. The token is awaited outside the call, so a slow identity provider neither counts against a node
 * nor puts an unsent mutation in doubt. A call that has stalled while the browser was offline runs again too.
 */

import type { Call } from "./call.js";
import type { Client } from "./client.js";
import { OutcomeUnknownError, UnauthenticatedError } from "./errors.js";
import type { Ticket } from "./flow-queue.js";
import { type Limits, now, signalsOf, within } from "./limits.js";
import { loadOf, type Operation } from "./operation.js";
import { type Credential, tokenTimeout } from "./tokens.js";

/** A token that is refused this soon after a refresh has not expired in the queue, so another refresh would not help. */
const FRESH_MS = 1_000;
/** Bounds the uploads of a user whose tokens are all refused, while the queue is long. */
const REFRESHES_MAX = 5;

/** The caller must release the ticket afterwards. */
export async function authorizedCall<T>(client: Client, operation: Operation<T>, limits: Limits, first: Ticket): Promise<T> {
  const { caller } = limits;
  const refused: (string | undefined)[] = [];
  let refreshed: Credential | undefined;
  for (let ticket = first; ; ticket = await client.queue.enter(loadOf(operation), limits)) {
    const isFresh = refreshed !== undefined && now() - refreshed.obtainedAt < FRESH_MS;
    let credential: Credential | undefined;
    let call: Call<T> | undefined;
    try {
      // Before the token function, which needs the network too. The ticket is kept, or a large put would read on.
      const offline = client.monitor.ready(limits);
      if (offline !== undefined) {
        await offline;
        continue;
      }
      const current = isFresh ? refreshed : caller && await inTime(limits, caller.credential());
      // A token function need not remember what it returned for a refresh.
      credential = refused.includes(current?.token) ? refreshed : current;
      if (!isFresh) {
        client.handle.use((core) => operation.mutation?.onAdmitted(core));
      }
      call = new client.engine.Call(client, operation, limits, ticket, credential?.token);
      return await call.run();
    } catch (error) {
      const hasNoToken = call === undefined && error instanceof UnauthenticatedError;
      if (client.monitor.excuses(error, limits) || (hasNoToken && client.monitor.isWaiting)) {
        continue;
      }
      const isRefused = call?.wasUnauthenticated && (error instanceof UnauthenticatedError || error instanceof OutcomeUnknownError);
      if (!isRefused || caller === undefined || credential === undefined || isFresh || refused.length === REFRESHES_MAX) {
        throw error;
      }
      ticket.release();
      refused.push(credential.token);
      refreshed = await inTime(limits, caller.refresh(credential));
      if (refreshed.token === undefined || refused.includes(refreshed.token)) {
        throw error;
      }
    } finally {
      ticket.release();
    }
  }
}

/** Waits for something that waits for the token function. */
export function inTime<T>(limits: Limits, work: Promise<T>): Promise<T> {
  return within(limits.deadline, signalsOf(limits), work, tokenTimeout);
}

/** Waits until the call's user is known, and returns that user. */
export async function callingUser(limits: Limits): Promise<string | undefined> {
  await inTime(limits, limits.caller?.identified ?? Promise.resolve());
  return limits.caller?.user;
}
