import type { ObjectInfo, Store } from "holdfast";
import { Plus, X } from "lucide-react";
import { useState } from "react";
import { Button, Field, IconButton } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { onConflict } from "../ui/errors.js";

export function MetadataDialog({ store, info, onClose }: { store: Store; info: ObjectInfo; onClose(): void }) {
  const [contentType, setContentType] = useState(info.contentType);
  const [cacheControl, setCacheControl] = useState(info.cacheControl ?? "");
  const [rows, setRows] = useState(Object.entries(info.metadata).map(([name, value], id) => ({ id, name, value })));
  const edit = (id: number, field: "name" | "value") => (text: string) =>
    setRows(rows.map((row) => (row.id === id ? { ...row, [field]: text } : row)));
  const save = async () => {
    const metadata = Object.fromEntries(rows.map(({ name, value }) => [name, value]));
    if (Object.keys(metadata).length < rows.length) throw new Error("Each name may be used only once.");
    await store
      .setMetadata(info.key, { contentType, cacheControl, metadata, ifMatch: info.version })
      .catch(onConflict("The file has changed. Reopen this dialog to edit its current metadata."));
  };
  return (
    <ActionDialog title="Edit metadata" confirm="Save" action={save} onClose={onClose}>
      <Field label="Content type" required value={contentType} onValue={setContentType} />
      <Field label="Cache-Control" value={cacheControl} onValue={setCacheControl} />
      {rows.map(({ id, name, value }) => (
        <div key={id} className="pair">
          <Field label="Name" required autoFocus={name === ""} value={name} onValue={edit(id, "name")} />
          <Field label="Value" value={value} onValue={edit(id, "value")} />
          <IconButton icon={X} label={`Remove ${name}`} onClick={() => setRows(rows.filter((row) => row.id !== id))} />
        </div>
      ))}
      <Button icon={Plus} onClick={() => setRows([...rows, { id: (rows.at(-1)?.id ?? 0) + 1, name: "", value: "" }])}>
        Add field
      </Button>
    </ActionDialog>
  );
}
