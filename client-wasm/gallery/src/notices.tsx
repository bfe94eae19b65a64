/** Messages about work that outlives the button that began it: its progress, its result or error, and "Undo". */

import { X } from "lucide-react";
import { createContext, type ReactNode, useCallback, useContext, useRef, useState } from "react";

import { IconButton, Spinner } from "./controls.js";
import { errorText } from "./text.js";

/** How long a plain success stays. An error or an offer to undo does not time out. */
const SUCCESS_MS = 6_000;

export interface Outcome {
  readonly text: string;
  readonly hasFailed?: boolean;
  readonly undo?: Task | undefined;
}

export interface Task {
  /** Shown while the task runs. */
  readonly text: string;
  /** Resolves to undefined if there is nothing to tell. */
  run(): Promise<Outcome | undefined>;
}

interface Notice extends Outcome {
  readonly id: number;
  readonly isRunning?: boolean;
}

const PerformContext = createContext<(task: Task) => void>(() => {
  throw new Error("usePerform needs a NoticeProvider");
});
const EndedContext = createContext(0);
const ListContext = createContext({ notices: [] as readonly Notice[], dismiss(_id: number): void {} });

/** `onTaskEnded` must keep its identity between renders. */
export function NoticeProvider({ children, onTaskEnded }: { children: ReactNode; onTaskEnded(): void }) {
  const [notices, setNotices] = useState<readonly Notice[]>([]);
  const [endedCount, setEndedCount] = useState(0);
  const lastId = useRef(0);
  const dismiss = useCallback((id: number) => setNotices((all) => all.filter((notice) => notice.id !== id)), []);

  const perform = useCallback(async (task: Task) => {
    const id = ++lastId.current;
    setNotices((all) => [...all, { id, text: task.text, isRunning: true }]);
    const outcome = await task.run().catch((error: unknown): Outcome => ({ text: errorText(error), hasFailed: true }));
    setEndedCount((count) => count + 1);
    onTaskEnded();
    if (outcome === undefined) {
      dismiss(id);
      return;
    }
    // A success replaces earlier successes. Errors stay until they are dismissed.
    const stays = (notice: Notice) => notice.id !== id && (notice.isRunning || notice.hasFailed || outcome.hasFailed);
    setNotices((all) => [...all.filter(stays), { id, ...outcome }]);
    if (!outcome.hasFailed && !outcome.undo) {
      setTimeout(() => dismiss(id), SUCCESS_MS);
    }
  }, [dismiss, onTaskEnded]);

  return (
    <PerformContext value={perform}>
      <EndedContext value={endedCount}>
        <ListContext value={{ notices, dismiss }}>{children}</ListContext>
      </EndedContext>
    </PerformContext>
  );
}

/** Returns the function that starts a task and reports on it. */
export function usePerform(): (task: Task) => void {
  return useContext(PerformContext);
}

/** Grows whenever a task has ended. A list that is not live can depend on it. */
export function useEndedTaskCount(): number {
  return useContext(EndedContext);
}

/** A task that only reports on work that has already ended. */
export function told(outcome: Outcome): Task {
  return { text: outcome.text, run: () => Promise.resolve(outcome) };
}

/** Shows the notices. A dialog that covers the page renders this again. */
export function Notices() {
  const { notices, dismiss } = useContext(ListContext);
  const perform = usePerform();

  function onUndo(id: number, undo: Task): void {
    dismiss(id);
    perform(undo);
  }

  return (
    <div className="toasts" aria-live="polite">
      {notices.map(({ id, text, isRunning, hasFailed, undo }) => (
        <div key={id} className="toast row" role={hasFailed ? "alert" : undefined}>
          {isRunning && <Spinner />}
          <span className="grow">{text}</span>
          {undo && <button type="button" onClick={() => onUndo(id, undo)}>Undo</button>}
          {!isRunning && <IconButton icon={X} label="Dismiss" onClick={() => dismiss(id)} />}
        </div>
      ))}
    </div>
  );
}
