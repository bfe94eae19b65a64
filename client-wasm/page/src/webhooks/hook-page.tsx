/** One webhook: its settings, the actions on it, and its deliveries. */

import { useMutation } from "@tanstack/react-query";
import type { Hook } from "holdfast/admin";
import { KeyRound, Pencil, Power, Send, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useSession } from "../session/session.js";
import { hookHref, navigate } from "../shell/route.js";
import { Button } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { Facts, PageHeader } from "../ui/layout.js";
import { ErrorNotice, Notice } from "../ui/states.js";
import { Deliveries } from "./deliveries.js";
import { HookDialog } from "./hook-dialog.js";
import { FORMATS, formatFilters } from "./labels.js";
import { SecretDialog } from "./secret-dialog.js";
import { TestDialog } from "./test-dialog.js";
import { useRefresh } from "./use-webhooks.js";

export function HookPage({ hook }: { hook: Hook }) {
  const { admin } = useSession();
  const refresh = useRefresh();
  const [dialog, setDialog] = useState<ReactNode>();
  const modal = { name: hook.name, onClose: () => setDialog(undefined) };
  const enable = useMutation({ mutationFn: () => admin.setHookEnabled(hook.name, true), onSettled: refresh });
  const toggle = () => (hook.disabled ? enable.mutate() : setDialog(<DisableDialog {...modal} />));
  return (
    <>
      <PageHeader title={hook.name} subtitle={hook.url}>
        <div className="row wrap">
          <Button icon={Send} onClick={() => setDialog(<TestDialog {...modal} />)}>
            Send test
          </Button>
          <Button icon={KeyRound} onClick={() => setDialog(<SecretDialog {...modal} />)}>
            Show secret
          </Button>
          <Button icon={Pencil} onClick={() => setDialog(<HookDialog hook={hook} onClose={modal.onClose} />)}>
            Edit
          </Button>
          <Button icon={Power} busy={enable.isPending} onClick={toggle}>
            {hook.disabled ? "Enable" : "Disable"}
          </Button>
          <Button icon={Trash2} onClick={() => setDialog(<DeleteDialog {...modal} />)}>
            Delete
          </Button>
        </div>
      </PageHeader>
      <ErrorNotice error={enable.error} />
      {hook.disabled && <Notice tone="warn">Disabled: writes record no events. Queued events are still delivered.</Notice>}
      <div className="card hook-settings">
        <Facts facts={{ Bucket: hook.bucket, Events: formatFilters(hook.filters), Format: FORMATS[hook.format], "Retry for": hook.retryFor }} />
      </div>
      <Deliveries hook={hook} />
      {dialog}
    </>
  );
}

function DisableDialog({ name, onClose }: { name: string; onClose(): void }) {
  const { admin } = useSession();
  const refresh = useRefresh();
  const disable = () => admin.setHookEnabled(name, false).finally(refresh);
  return (
    <ActionDialog title={`Disable ${name}?`} confirm="Disable webhook" tone="danger" action={disable} onClose={onClose}>
      <p>Writes made while it is disabled are never sent, even after you enable it again. Queued events are still delivered.</p>
    </ActionDialog>
  );
}

function DeleteDialog({ name, onClose }: { name: string; onClose(): void }) {
  const { admin, queries } = useSession();
  const remove = async () => {
    // Without the signal: a poll may find the hook gone before the reply arrives, which closes this dialog.
    await admin.deleteHook(name);
    if (location.hash === hookHref(name)) navigate("webhooks");
    await queries.resetQueries({ queryKey: ["webhooks"], exact: true });
  };
  return (
    <ActionDialog title={`Delete ${name}?`} confirm="Delete webhook" tone="danger" action={remove} onClose={onClose}>
      <p>Its pending and failed deliveries are discarded. This cannot be undone.</p>
    </ActionDialog>
  );
}
