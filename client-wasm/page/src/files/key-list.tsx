import { formatNumber } from "../ui/format.js";

const KEYS_SHOWN = 6;

/** Names the first of the keys that a dialog acts on. */
export function KeyList({ keys }: { keys: readonly string[] }) {
  return (
    <ul className="notice neutral mono">
      {keys.slice(0, KEYS_SHOWN).map((key) => (
        <li key={key}>{key}</li>
      ))}
      {keys.length > KEYS_SHOWN && <li>and {formatNumber(keys.length - KEYS_SHOWN)} more</li>}
    </ul>
  );
}
