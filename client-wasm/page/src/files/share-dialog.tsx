import { useQuery } from "@tanstack/react-query";
import type { ObjectInfo, Store } from "holdfast";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { Button, CopyField, Select } from "../ui/controls.js";
import { Dialog } from "../ui/dialog.js";
import { Loaded } from "../ui/states.js";
import { nameOf } from "./entry.js";

const HOURS = { "1 hour": 1, "1 day": 24, "7 days": 168 };
type Lifetime = keyof typeof HOURS;

export function ShareDialog({ store, info, onClose }: { store: Store; info: ObjectInfo; onClose(): void }) {
  const { hasToken } = useSession();
  const [lifetime, setLifetime] = useState<Lifetime>("1 hour");
  const query = useQuery({
    queryKey: ["share", store.bucket, info.key, lifetime],
    queryFn: ({ signal }) => store.signedUrl(info.key, { signal, expiresIn: HOURS[lifetime] * 3_600_000 }),
    gcTime: 0,
  });
  return (
    <Dialog title={`Share ${nameOf(info)}`} onClose={onClose}>
      <p className="muted">
        {hasToken
          ? "Anyone with the link can read this file until it expires. A single link cannot be revoked."
          : "This cluster has no authentication, so the link does not expire."}
      </p>
      {hasToken && (
        <Select label="Expires in" value={lifetime} options={Object.keys(HOURS) as Lifetime[]} onValue={setLifetime} />
      )}
      <Loaded query={query}>{(url) => <CopyField label="Link" value={url} />}</Loaded>
      <div className="row end">
        <Button tone="primary" onClick={onClose}>
          Done
        </Button>
      </div>
    </Dialog>
  );
}
