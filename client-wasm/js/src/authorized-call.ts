/**
 * Runs a call with the store's token, and once more if a node refuses it and a refresh gives another. The token is awaited
 * outside the call, so a slow identity provider neither counts against a node nor puts an unsent mutation in doubt.
 */

import { Call } from "./call.js";
import type { Client } from "./client.js";
import { OutcomeUnknownError, UnauthenticatedError } from "./errors.js";
import type { Ticket } from "./flow-queue.js";
import { type Limits, within } from "./limits.js";
import { loadOf, type Operation } from "./operation.js";
import { tokenTimeout } from "./tokens.js";

/** The caller must release the ticket afterwards. */
export async function authorizedCall<T>(client: Client, operation: Operation<T>, limits: Limits, ticket: Ticket): Promise<T> {
  const { tokens, handle, queue } = client;
  const { deadline, signal } = limits;
  const credential = tokens && await within(deadline, signal, tokens.current(), tokenTimeout);
  handle.use((core) => operation.mutation?.onAdmitted(core));
  const call = new Call(client, operation, limits, ticket, credential?.token);
  try {
    return await call.run();
  } catch (error) {
    const isRefused = call.wasUnauthenticated && (error instanceof UnauthenticatedError || error instanceof OutcomeUnknownError);
    if (!isRefused || tokens === undefined || credential === undefined) {
      throw error;
    }
    ticket.release();
    const { token } = await within(deadline, signal, tokens.refresh(credential), tokenTimeout);
    if (token === undefined || token === credential.token) {
      throw error;
    }
    const next = await queue.enter(loadOf(operation), limits);
    return new Call(client, operation, limits, next, token).run().finally(() => next.release());
  }
}
