import { Database, Plus, Trash2 } from "lucide-react";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { hrefOf, navigate } from "../shell/route.js";
import { Button, Checkbox, Field, IconButton } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { onConflict } from "../ui/errors.js";
import { formatDate, plural } from "../ui/format.js";
import { PageHeader, Table } from "../ui/layout.js";
import { Badge, Empty, Loaded } from "../ui/states.js";
import { AccessSummary } from "./public-access.js";
import { settingsOf } from "./settings.js";
import { useBuckets } from "./use-buckets.js";

export function BucketsView() {
  const { buckets } = useSession();
  const query = useBuckets();
  const [isCreating, setCreating] = useState(false);
  const [deleting, setDeleting] = useState<string>();
  return (
    <>
      <PageHeader title="Buckets" subtitle="Each bucket has its own files, access rules and quotas.">
        <Button tone="primary" icon={Plus} onClick={() => setCreating(true)}>
          New bucket
        </Button>
      </PageHeader>
      <Loaded query={query}>
        {(rows) =>
          rows.length === 0 ? (
            <Empty icon={Database} title="No buckets yet">
              Create a bucket to start uploading files.
            </Empty>
          ) : (
            <Table
              label="Buckets"
              rows={rows}
              keyOf={({ name }) => name}
              columns={{
                name: ({ name }) => (
                  <a className="row" href={hrefOf("files", name)}>
                    <Database />
                    {name}
                  </a>
                ),
                access: ({ config, standby }) => (standby ? <Standby /> : <AccessSummary config={config} />),
                rules: ({ name, config }) => (
                  <a href={hrefOf("rules", name)}>{plural(settingsOf(config)?.allow?.length ?? 0, "rule")}</a>
                ),
                trash: ({ name, config }) => <a href={hrefOf("trash", name)}>{trashOf(config)}</a>,
                "image sizes": ({ config }) => imageSizesOf(config),
                created: ({ created }) => (created ? formatDate(created) : "On first write"),
                actions: ({ name }) => (
                  <IconButton icon={Trash2} label={`Delete ${name}`} onClick={() => setDeleting(name)} />
                ),
              }}
            />
          )
        }
      </Loaded>
      {isCreating && <CreateBucket onClose={() => setCreating(false)} />}
      {deleting && (
        <ActionDialog
          title={`Delete ${deleting}?`}
          confirm="Delete bucket"
          tone="danger"
          action={() => buckets.delete(deleting).then(() => query.refetch())}
          onClose={() => setDeleting(undefined)}
        >
          <p>This removes the bucket's rules and quotas. Only an empty bucket with an empty trash can be deleted.</p>
        </ActionDialog>
      )}
    </>
  );
}

/** Replaces the summary of access, because a standby's rules and public access are off. */
function Standby() {
  return (
    <>
      <Badge tone="warn">Standby</Badge>
      <small>Only the mirror writes to it</small>
    </>
  );
}

function trashOf(config: string): string {
  const settings = settingsOf(config);
  if (settings === undefined) return "Unknown";
  if (settings.versioning === "suspended") return "Suspended";
  return settings.trash ?? (settings.versioning || settings.lock ? "On" : "Off");
}

/** The sizes that anonymous callers and share links may ask for. */
function imageSizesOf(config: string): string {
  const settings = settingsOf(config);
  if (settings === undefined) return "Unknown";
  return settings.image_sizes ? settings.image_sizes.join(", ") || "None" : "Default";
}

function CreateBucket({ onClose }: { onClose(): void }) {
  const { buckets, queries } = useSession();
  const [name, setName] = useState("");
  const [hasTrash, setTrash] = useState(false);
  const create = async () => {
    await buckets
      .create(name, hasTrash ? 'trash = "30d"\n' : undefined)
      .catch(onConflict("A bucket with this name already exists."));
    await queries.invalidateQueries({ queryKey: ["buckets"] });
    navigate("files", name);
  };
  return (
    <ActionDialog title="New bucket" confirm="Create bucket" action={create} onClose={onClose}>
      <Field
        label="Name"
        required
        value={name}
        onValue={setName}
        hint="Up to 63 lowercase letters, digits, hyphens and dots."
      />
      <Checkbox label="Keep deleted and replaced files for 30 days" checked={hasTrash} onValue={setTrash} />
    </ActionDialog>
  );
}
