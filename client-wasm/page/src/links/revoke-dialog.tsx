import type { ShareLink, Store } from "holdfast";
import { useSession } from "../session/session.js";
import { ActionDialog } from "../ui/dialog.js";
import { formatDate } from "../ui/format.js";
import { Facts } from "../ui/layout.js";

export function RevokeDialog({ store, link, onClose }: { store: Store; link: ShareLink; onClose(): void }) {
  const { queries } = useSession();
  const revoke = async (signal: AbortSignal) => {
    await store.shares.revoke(link.id, { signal });
    await queries.invalidateQueries({ queryKey: ["links", store.bucket] });
  };
  return (
    <ActionDialog title="Revoke this link?" confirm="Revoke link" tone="danger" action={revoke} onClose={onClose}>
      <Facts facts={{ [link.folder ? "Folder" : "File"]: link.key, Creator: link.creator, Created: formatDate(link.created) }} />
      <p>The link stops working at once. Other links are not affected. This cannot be undone.</p>
    </ActionDialog>
  );
}
