/** Small parts that know nothing about storage. */

import { Check, Copy, Lock, type LucideIcon, X } from "lucide-react";
import { type ComponentProps, type ReactNode, useState } from "react";

import { errorText } from "./text.js";
import { useAction } from "./use-async.js";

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
export function Modal({ onClose, ...rest }: ComponentProps<"dialog">) {
  // React passes on the event of a nested dialog.
  return <dialog ref={showModal} {...rest} onClose={(event) => event.target === event.currentTarget && onClose?.(event)} />;
}

function showModal(dialog: HTMLDialogElement | null): void {
  dialog?.showModal();
}

export function closeModal({ currentTarget }: { currentTarget: Element }): void {
  currentTarget.closest("dialog")?.close();
}

export function Sheet({ title, className = "", children, onClose }: { title: string; className?: string; children: ReactNode; onClose(): void }) {
  return (
    <Modal className={`sheet ${className}`} aria-label={title} onClose={onClose} onKeyDown={(event) => event.stopPropagation()}>
      <h2>{title}</h2>
      {children}
      <IconButton icon={X} label="Close" onClick={closeModal} />
    </Modal>
  );
}

export function NameDialog({ title, initial = "", children, onSave, onClose }: {
  title: string; initial?: string; children?: ReactNode; onSave(name: string): Promise<unknown>; onClose(): void;
}) {
  const [name, setName] = useState(initial);
  const { submit, isBusy, error } = useAction();
  const save = async () => {
    if (/^\.{0,2}$|\//.test(name.trim())) throw new Error("A name cannot be empty, be only dots, or contain a slash.");
    await onSave(name.trim());
    onClose();
  };
  return (
    <Sheet title={title} className="narrow" onClose={onClose}>
      {children}
      <form className="row" onSubmit={submit(save)}>
        <input className="grow" aria-label="Name" value={name} onChange={({ target }) => setName(target.value)} />
        <button type="submit" className="primary" disabled={isBusy || name.trim() === initial}>{isBusy ? "Saving…" : "Save"}</button>
      </form>
      <Problem error={error} />
    </Sheet>
  );
}

export function CopyField({ label, value, children }: { label: string; value: string; children?: ReactNode }) {
  const [isCopied, setCopied] = useState(false);
  const { run, error } = useAction();
  return (
    <>
      <div className="row copy">
        <input className="grow" aria-label={label} readOnly value={value} onFocus={({ target }) => target.select()} />
        <IconButton icon={isCopied ? Check : Copy} label="Copy" onClick={() => run(async () => navigator.clipboard.writeText(value).then(() => setCopied(true)))} />
        {children}
      </div>
      <Problem error={error} />
    </>
  );
}

export function Empty({ icon: Icon, title, children }: { icon: LucideIcon; title: string; children?: ReactNode }) {
  return (
    <section id="empty" className="empty">
      <Icon size={88} strokeWidth={1.25} />
      <h2>{title}</h2>
      {children && <p>{children}</p>}
    </section>
  );
}

export function NoAccess() {
  return <Empty icon={Lock} title="You have no access">It was renamed or deleted, or is not shared with you any more.</Empty>;
}

export function Spinner() {
  return <span className="spinner" role="img" aria-label="Loading" />;
}
