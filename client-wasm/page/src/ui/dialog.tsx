/** Modal dialogs. The native element traps the focus, closes on Escape and restores the focus. */

import { useMutation } from "@tanstack/react-query";
import { type ReactNode, useId, useLayoutEffect, useRef } from "react";
import { Button, Form } from "./controls.js";
import { ErrorNotice, Notice } from "./states.js";

interface DialogProps {
  title: string;
  onClose(): void;
  children: ReactNode;
}

export function Dialog({ title, onClose, children }: DialogProps) {
  const id = useId();
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const dialog = ref.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);
  return (
    <dialog ref={ref} aria-labelledby={id} onCancel={(event) => event.target === ref.current && onClose()}>
      <div className="stack">
        <h2 id={id}>{title}</h2>
        {children}
      </div>
    </dialog>
  );
}

/** A dialog with nothing to confirm. */
export function InfoDialog({ title, onClose, children }: DialogProps) {
  return (
    <Dialog title={title} onClose={onClose}>
      {children}
      <div className="row end">
        <Button onClick={onClose}>Close</Button>
      </div>
    </Dialog>
  );
}

/** The result of an action that needs another confirmation. */
export const STAY_OPEN = Symbol("stay open");

interface ActionDialogProps extends DialogProps {
  confirm: string;
  /** Default: "Cancel" until the action starts, then "Close", because its effects stay. */
  cancel?: string;
  tone?: "primary" | "danger";
  disabled?: boolean;
  /** The work done, such as "2 files deleted". */
  progress?: string | false;
  /** The signal aborts when the dialog is closed. */
  action(signal: AbortSignal): Promise<unknown>;
}

/** A form that closes when its action succeeds, and shows the error otherwise. */
export function ActionDialog({
  title,
  confirm,
  cancel,
  tone = "primary",
  disabled,
  progress,
  action,
  onClose,
  children,
}: ActionDialogProps) {
  const running = useRef<AbortController>(null);
  useLayoutEffect(() => () => running.current?.abort(), []);
  const run = useMutation({
    mutationFn: () => {
      running.current = new AbortController();
      return action(running.current.signal);
    },
  });
  return (
    <Dialog title={title} onClose={onClose}>
      <Form onSubmit={() => run.mutate(undefined, { onSuccess: (result) => result !== STAY_OPEN && onClose() })}>
        {children}
        {progress && (
          <Notice tone="neutral">
            {run.isError ? `Stopped: ${progress}.` : `${progress} so far. Close this dialog to stop.`}
          </Notice>
        )}
        <ErrorNotice error={run.error} />
        <div className="row end">
          <Button onClick={onClose}>{cancel ?? (run.isPending || progress ? "Close" : "Cancel")}</Button>
          <Button type="submit" tone={tone} busy={run.isPending} disabled={disabled}>
            {confirm}
          </Button>
        </div>
      </Form>
    </Dialog>
  );
}
