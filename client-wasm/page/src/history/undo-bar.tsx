/** Reports the last delete or restore in a folder, and offers to undo it. */

import { useMutation } from "@tanstack/react-query";
import type { Store } from "holdfast";
import { Undo2, X } from "lucide-react";
import { useRef, useState } from "react";
import { formatTally, NOTHING, tallyOf } from "../files/tally.js";
import { Button, IconButton } from "../ui/controls.js";
import { ErrorNotice } from "../ui/states.js";
import { useUnloadWarning } from "../ui/use-unload-warning.js";
import { type SeenVersion, undeleteVersions } from "./bulk.js";

export interface Undoable {
  /** What happened, as a sentence. */
  readonly message: string;
  /** May be repeated after an error. Reports each key that it has put back. */
  undo(signal: AbortSignal, onKey: (key: string) => void): Promise<void>;
}

/** Undeletes exactly these versions, so that files deleted earlier from the same folder stay in the trash. */
export function undoableDelete(store: Store, deleted: readonly SeenVersion[]): Undoable {
  const left = new Map(deleted.map((version) => [version.key, version]));
  return {
    message: `${formatTally(tallyOf([...left.keys()]))} moved to the trash.`,
    undo: (signal, onKey) =>
      undeleteVersions(store, [...left.values()], {
        signal,
        onDone(key) {
          left.delete(key);
          onKey(key);
        },
      }),
  };
}

export function UndoBar({ message, undo, onClose }: Undoable & { onClose(): void }) {
  const [count, setCount] = useState(NOTHING);
  const running = useRef<AbortController>(null);
  const run = useMutation({
    mutationFn: () => {
      running.current = new AbortController();
      return undo(running.current.signal, (key) => setCount((before) => tallyOf([key], before)));
    },
  });
  // An undo goes on when the user opens another folder. Only the bar's own button stops it.
  const close = () => {
    running.current?.abort();
    onClose();
  };
  useUnloadWarning(run.isPending);
  const putBack = `${formatTally(count)} put back`;
  const text = { idle: message, pending: `Undoing: ${putBack} so far.`, success: `Undone: ${putBack}.`, error: `${putBack}.` };
  return (
    <>
      <div className="undo notice good row">
        <span className="grow" role="status">
          {text[run.status]}
        </span>
        {!run.isSuccess && (
          <Button icon={Undo2} busy={run.isPending} onClick={() => run.mutate()}>
            {run.isError ? "Try again" : "Undo"}
          </Button>
        )}
        <IconButton icon={X} label={run.isPending ? "Stop undoing" : "Hide this message"} onClick={close} />
      </div>
      <ErrorNotice error={run.error} />
    </>
  );
}
