/** Tells which grants and links a folder's delete or rename ends. */

import type { EndedSharing } from "holdfast/folders";
import { X } from "lucide-react";
import { recipientOf } from "../grants/grants.js";
import { IconButton } from "../ui/controls.js";
import { formatNumber, plural } from "../ui/format.js";
import { Notice } from "../ui/states.js";

const LINES_MAX = 6;
const LIST = new Intl.ListFormat("en");

interface Props {
  /** The results of one or more calls. */
  ended: readonly EndedSharing[];
}

export function endsAny({ endedGrants, endedLinks, endedHidden }: EndedSharing): boolean {
  return endedGrants.length + endedLinks.length + endedHidden > 0;
}

/** The warning in a dialog, from dry runs. */
export function EndingNotice({ ended }: Props) {
  if (!ended.some(endsAny)) return null;
  return (
    <Notice tone="warn">
      <Summary title="Sharing that will end for good" ended={ended} />
    </Notice>
  );
}

/** The report above the listing. */
export function EndedBar({ ended, onClose }: Props & { onClose(): void }) {
  if (!ended.some(endsAny)) return null;
  return (
    <div className="notice neutral row">
      <div className="grow" role="status">
        <Summary title="Sharing that has ended" ended={ended} />
      </div>
      <IconButton icon={X} label="Hide the ended sharing" onClick={onClose} />
    </div>
  );
}

function Summary({ title, ended }: Props & { title: string }) {
  const grants = ended.flatMap(({ endedGrants }) => endedGrants);
  const links = ended.flatMap(({ endedLinks }) => endedLinks);
  const hidden = ended.reduce((sum, { endedHidden }) => sum + endedHidden, 0);
  const counts = [
    grants.length > 0 && plural(grants.length, "grant"),
    links.length > 0 && plural(links.length, "link"),
    hidden > 0 && `${formatNumber(hidden)} of other people's grants and links`,
  ];
  const lines = [
    ...grants.map((grant) => ({ id: grant.id, text: `${recipientOf(grant)} on ${grant.path}` })),
    ...links.map(({ id, key }) => ({ id, text: `Link to ${key}` })),
  ];
  return (
    <>
      <strong>
        {title}: {LIST.format(counts.filter((count) => count !== false))}.
      </strong>
      <ul>
        {lines.slice(0, LINES_MAX).map(({ id, text }) => (
          <li key={id}>{text}</li>
        ))}
        {lines.length > LINES_MAX && <li>and {formatNumber(lines.length - LINES_MAX)} more</li>}
      </ul>
    </>
  );
}
