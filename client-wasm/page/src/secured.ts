/** The page on a secured cluster: one explanation in place of the sections that need a token. */

import { ForbiddenError, UnauthenticatedError } from "holdfast";

import { byId } from "./elements.js";

/** Whether asking again without a token is pointless. */
export function isDenied(error: unknown): boolean {
  return error instanceof UnauthenticatedError || error instanceof ForbiddenError;
}

/** Shows the explanation, and hides the elements with these ids. */
export function showSecured(...ids: readonly string[]): void {
  byId("secured").hidden = false;
  for (const id of ids) {
    byId(id).hidden = true;
  }
}
