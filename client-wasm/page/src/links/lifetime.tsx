import { Select } from "../ui/controls.js";

const LIFETIMES: Record<string, string> = { "": "Never", "1h": "In 1 hour", "1d": "In 1 day", "7d": "In 7 days", "30d": "In 30 days", "365d": "In 1 year" };

/** Chooses the `expiresIn` of a link or grant. Empty: never. */
export function LifetimeSelect(props: { value: string; onValue(value: string): void }) {
  return <Select label="Expires" options={Object.keys(LIFETIMES)} labels={LIFETIMES} {...props} />;
}
