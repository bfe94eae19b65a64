/** Applies one change to many paths. A failure stops none of the others, and each is reported. */

import type { Outcome } from "../notices.js";
import { nameOf } from "../paths.js";
import { countText, errorText } from "../text.js";

/** Leaves the page two of a browser's six HTTP/1.1 connections. */
const CHANGES_AT_ONCE = 4;

export interface BatchResult {
  readonly done: readonly string[];
  readonly failures: readonly { readonly path: string; readonly error: unknown }[];
}

export async function forEachPath(paths: readonly string[], change: (path: string) => Promise<unknown>): Promise<BatchResult> {
  const done: string[] = [];
  const failures: { path: string; error: unknown }[] = [];
  await forEachItem(paths, async (path) => {
    try {
      await change(path);
      done.push(path);
    } catch (error) {
      failures.push({ path, error });
    }
  });
  return { done, failures };
}

/** Changes as many of `items` as possible, and then rejects with the first failure. */
export async function forEachItem<Item>(items: readonly Item[], change: (item: Item) => Promise<unknown>): Promise<void> {
  const errors: unknown[] = [];
  const queue = items.values();

  async function work(): Promise<void> {
    for (const item of queue) {
      await change(item).catch((error: unknown) => errors.push(error));
    }
  }

  await Promise.all(Array.from({ length: CHANGES_AT_ONCE }, work));
  if (errors.length > 0) throw errors[0];
}

/** Tells what succeeded, and names the first failure with its cause. `verb` completes "Could not …". */
export function outcomeOf({ done, failures }: BatchResult, { success, verb }: { success: string; verb: string }): Outcome {
  const [first] = failures;
  if (first === undefined) return { text: success };
  const others = failures.length > 1 ? ` and ${countText(failures.length - 1, "other item")}` : "";
  const failure = `Could not ${verb} “${nameOf(first.path)}”${others}: ${errorText(first.error)}`;
  return { text: done.length > 0 ? `${success} ${failure}` : failure, hasFailed: true };
}
