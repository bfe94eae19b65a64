/** Small parts that know nothing about storage. */

import type { LucideIcon } from "lucide-react";
import { type ComponentProps, useCallback, useState } from "react";

import { errorText } from "./text.js";

export function IconButton({ icon: Icon, label, ...rest }: { icon: LucideIcon; label: string } & ComponentProps<"button">) {
  return (
    <button type="button" className="icon" aria-label={label} title={label} {...rest}>
      <Icon size={18} />
    </button>
  );
}

export function Problem({ error }: { error: unknown }) {
  return error ? <p className="problem" role="alert">{errorText(error)}</p> : null;
}

/** Open while it is rendered. Close it with `closeModal`, so that the focus returns to where it was. */
export function Modal(props: ComponentProps<"dialog">) {
  return <dialog ref={showModal} {...props} />;
}

function showModal(dialog: HTMLDialogElement | null): void {
  dialog?.showModal();
}

export function closeModal({ currentTarget }: { currentTarget: Element }): void {
  currentTarget.closest("dialog")?.close();
}

/** Runs a user's action, and keeps its error. */
export function useAction() {
  const [state, setState] = useState<{ isBusy: boolean; error?: unknown }>({ isBusy: false });
  const run = useCallback((action: () => Promise<unknown>) => {
    setState({ isBusy: true });
    action().then(
      () => setState({ isBusy: false }),
      (error: unknown) => setState({ isBusy: false, error }),
    );
  }, []);
  return { ...state, run };
}
