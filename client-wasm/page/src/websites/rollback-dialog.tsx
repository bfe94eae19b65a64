/** Confirms that another kept release goes live. */

import type { Store } from "holdfast";
import { useSession } from "../session/session.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatDate } from "../ui/format.js";
import { Notice } from "../ui/states.js";
import { numberOf, type Release, rollBack, type Site } from "./releases.js";

interface Props {
  store: Store;
  site: Site;
  release: Release;
  onClose(): void;
}

export function RollbackDialog({ store, site, release, onClose }: Props) {
  const { queries } = useSession();
  const { pending } = site.current;
  const reload = () => queries.invalidateQueries({ queryKey: ["site", store.bucket] });
  return (
    <ActionDialog
      title={`Make release ${numberOf(release.id)} of ${store.bucket} live?`}
      confirm="Make live"
      action={(signal) => rollBack(store, { site, release, signal }).finally(reload)}
      onClose={onClose}
    >
      <p>
        Visitors then get the site as it was deployed on {formatDate(release.created_unix_ms)}. The release that is live now is kept, so you
        can return to it.
      </p>
      {pending && <Notice tone="warn">The pending deploy of release {numberOf(pending)} will fail.</Notice>}
    </ActionDialog>
  );
}
