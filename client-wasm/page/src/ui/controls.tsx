/** Buttons and form fields. */

import { Check, Copy, LoaderCircle, type LucideIcon } from "lucide-react";
import { type ComponentProps, type ReactNode, useId, useRef, useState } from "react";

interface ButtonProps extends ComponentProps<"button"> {
  icon?: LucideIcon;
  tone?: "primary" | "danger" | "plain" | "icon";
  busy?: boolean;
}

export function Button({ icon: Icon, tone = "plain", busy, children, onClick, ...rest }: ButtonProps) {
  // A busy button ignores clicks but is not disabled, which would take the keyboard focus away.
  return (
    <button
      type="button"
      className={`button ${tone}`}
      aria-disabled={busy}
      onClick={busy ? (event) => event.preventDefault() : onClick}
      {...rest}
    >
      {busy ? <LoaderCircle className="spin" /> : Icon && <Icon />}
      {children}
    </button>
  );
}

export function IconButton({ label, ...rest }: ButtonProps & { label: string }) {
  return <Button tone="icon" aria-label={label} title={label} {...rest} />;
}

export function Form({
  onSubmit,
  className = "stack",
  children,
}: {
  onSubmit(): void;
  className?: string;
  children: ReactNode;
}) {
  return (
    <form
      className={className}
      onSubmit={(event) => {
        event.preventDefault();
        onSubmit();
      }}
    >
      {children}
    </form>
  );
}

interface FieldProps extends ComponentProps<"input"> {
  label: string;
  hint?: string;
  onValue(value: string): void;
}

export function Field({ label, hint, onValue, ...rest }: FieldProps) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <input
        id={id}
        aria-describedby={hint && `${id}-hint`}
        autoComplete="off"
        autoCapitalize="off"
        spellCheck={false}
        onChange={(event) => onValue(event.target.value)}
        {...rest}
      />
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

interface TextAreaProps extends ComponentProps<"textarea"> {
  label: string;
  value: string;
  hint: string;
  onValue(value: string): void;
}

/** Grows with its lines, so that none is hidden. */
export function TextArea({ label, hint, onValue, ...rest }: TextAreaProps) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <textarea
        id={id}
        aria-describedby={`${id}-hint`}
        rows={Math.max(2, rest.value.split("\n").length)}
        autoCapitalize="off"
        spellCheck={false}
        onChange={(event) => onValue(event.target.value)}
        {...rest}
      />
      <small id={`${id}-hint`}>{hint}</small>
    </div>
  );
}

interface SelectProps<T extends string> {
  label: string;
  value: T;
  options: readonly T[];
  labels?: Record<T, string>;
  onValue: NoInfer<(value: T) => void>;
}

export function Select<T extends string>({ label, value, options, labels, onValue }: SelectProps<T>) {
  const id = useId();
  return (
    <div className="field">
      <label htmlFor={id}>{label}</label>
      <select id={id} value={value} onChange={(event) => onValue(event.target.value as T)}>
        {options.map((option) => (
          <option key={option} value={option}>
            {labels?.[option] ?? option}
          </option>
        ))}
      </select>
    </div>
  );
}

export function Checkbox({ label, checked, onValue }: { label: string; checked: boolean; onValue(value: boolean): void }) {
  return (
    <label className="row">
      <input type="checkbox" checked={checked} onChange={(event) => onValue(event.target.checked)} />
      {label}
    </label>
  );
}

export function CopyField({ label, value, isLabelHidden }: { label: string; value: string; isLabelHidden?: boolean }) {
  const id = useId();
  const input = useRef<HTMLInputElement>(null);
  const [copied, setCopied] = useState<string>();
  const copy = async () => {
    try {
      await navigator.clipboard.writeText(value);
    } catch {
      // There is no clipboard API over plain HTTP.
      input.current?.select();
      if (!document.execCommand("copy")) return;
    }
    setCopied(value);
  };
  return (
    <div className="field">
      <label htmlFor={id} className={isLabelHidden ? "unseen" : undefined}>
        {label}
      </label>
      <div className="row">
        <input id={id} ref={input} className="mono" readOnly value={value} onFocus={(event) => event.target.select()} />
        <Button
          icon={copied === value ? Check : Copy}
          title={`Copy: ${label}`}
          onClick={copy}
          onBlur={() => setCopied(undefined)}
        >
          {copied === value ? "Copied" : "Copy"}
        </Button>
      </div>
    </div>
  );
}
