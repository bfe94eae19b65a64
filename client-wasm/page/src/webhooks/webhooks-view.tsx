/** All webhooks, or the one that the route names. */

import type { Hook } from "holdfast/admin";
import { Plus, Webhook } from "lucide-react";
import { useState } from "react";
import { hookHref, hrefOf, useRoute } from "../shell/route.js";
import { Button } from "../ui/controls.js";
import { formatDate, plural } from "../ui/format.js";
import { PageHeader, Table } from "../ui/layout.js";
import { Badge, Empty, Loaded } from "../ui/states.js";
import { HookDialog } from "./hook-dialog.js";
import { HookPage } from "./hook-page.js";
import { formatCount, formatFilters } from "./labels.js";
import { useWebhooks } from "./use-webhooks.js";

export function WebhooksView() {
  const query = useWebhooks();
  const wanted = useRoute().hook;
  const [isCreating, setCreating] = useState(false);
  if (wanted !== "") {
    const hook = query.data?.find(({ name }) => name === wanted);
    return (
      <>
        <p>
          <a href={hrefOf("webhooks")}>All webhooks</a>
        </p>
        <Loaded query={query}>{() => (hook ? <HookPage key={wanted} hook={hook} /> : <Empty icon={Webhook} title="Webhook not found" />)}</Loaded>
      </>
    );
  }
  const empty = (
    <Empty icon={Webhook} title="No webhooks yet">
      Add one to run your code when a file arrives, changes or is deleted.
    </Empty>
  );
  return (
    <>
      <PageHeader title="Webhooks" subtitle="Signed requests that the cluster sends when files change.">
        <Button tone="primary" icon={Plus} onClick={() => setCreating(true)}>
          New webhook
        </Button>
      </PageHeader>
      <Loaded query={query}>{(hooks) => (hooks.length === 0 ? empty : <HookTable hooks={hooks} />)}</Loaded>
      {isCreating && <HookDialog onClose={() => setCreating(false)} />}
    </>
  );
}

function HookTable({ hooks }: { hooks: Hook[] }) {
  return (
    <Table
      label="Webhooks"
      rows={hooks}
      keyOf={({ name }) => name}
      columns={{
        name: ({ name, url }) => (
          <>
            <a href={hookHref(name)}>
              <strong>{name}</strong>
            </a>
            <small>{url}</small>
          </>
        ),
        bucket: ({ bucket, filters }) => (
          <>
            {bucket}
            <small>{filters.length > 1 ? plural(filters.length, "filter") : formatFilters(filters)}</small>
          </>
        ),
        state: ({ disabled }) => (disabled ? <Badge>Disabled</Badge> : <Badge tone="good">Enabled</Badge>),
        pending: ({ pending, oldest }) => (
          <>
            {formatCount(pending)}
            {oldest && <small>Since {formatDate(oldest.time)}</small>}
          </>
        ),
        failed: ({ failed }) => (failed ? <Badge tone="bad">{formatCount(failed)}</Badge> : formatCount(failed)),
      }}
    />
  );
}
