/** The findings of `holdfast doctor`, each with its remedy. */

import type { Finding } from "holdfast/admin";
import { Notice } from "../ui/states.js";

export function Findings({ findings }: { findings: readonly Finding[] }) {
  return (
    <section className="stack findings" aria-label="Findings">
      {[...findings.entries()].map(([at, { code, severity, problem, remedy }]) => (
        <Notice key={at} tone={severity === "critical" ? "bad" : "warn"}>
          <div>
            <strong>
              {severity === "critical" ? "Critical" : "Warning"} ({code}):
            </strong>{" "}
            <WithCommands text={problem} />
          </div>
          <div>
            <strong>Remedy:</strong> <WithCommands text={remedy} />
          </div>
        </Notice>
      ))}
    </section>
  );
}

/** Pairs of backticks are the only markup, because the text quotes names that users chose. */
function WithCommands({ text }: { text: string }) {
  return [...text.split(/`([^`]+)`/).entries()].map(([at, part]) => (at % 2 === 1 ? <code key={at}>{part}</code> : part));
}
