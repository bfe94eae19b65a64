/** Shows a hook's signing secret, and rotates it. The secret is not cached after the dialog closes. */

import { useQuery } from "@tanstack/react-query";
import { RefreshCw } from "lucide-react";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { Button, CopyField } from "../ui/controls.js";
import { ActionDialog, Dialog } from "../ui/dialog.js";
import { Loaded } from "../ui/states.js";

export function SecretDialog({ name, onClose }: { name: string; onClose(): void }) {
  const { admin } = useSession();
  const [isRotating, setRotating] = useState(false);
  const query = useQuery({ queryKey: ["hook-secret", name], queryFn: ({ signal }) => admin.hookSecret(name, { signal }), gcTime: 0 });
  if (isRotating) {
    // A rotation that failed may still have taken effect.
    const rotate = () => admin.rotateHookSecret(name).finally(query.refetch);
    return (
      <ActionDialog title={`Rotate the secret of ${name}?`} confirm="Rotate secret" tone="danger" action={rotate} onClose={() => setRotating(false)}>
        <p>For a day, requests are signed with both the current secret and the new one. Update the receiver within that time.</p>
      </ActionDialog>
    );
  }
  return (
    <Dialog title={`Secret of ${name}`} onClose={onClose}>
      <Loaded query={query}>{(secret) => <Secret secret={secret} />}</Loaded>
      <div className="row end">
        <Button icon={RefreshCw} disabled={!query.isSuccess} onClick={() => setRotating(true)}>
          Rotate
        </Button>
        <Button onClick={onClose}>Close</Button>
      </div>
    </Dialog>
  );
}

export function Secret({ secret }: { secret: string }) {
  return (
    <>
      <CopyField label="Signing secret" value={secret} />
      <p className="muted">The receiver verifies requests with this secret and a Standard Webhooks library.</p>
    </>
  );
}
