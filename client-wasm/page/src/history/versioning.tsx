/** Whether a bucket keeps old versions that this user may see, and what to show if it does not. */

import { useQuery } from "@tanstack/react-query";
import type { Store } from "holdfast";
import { History, Lock } from "lucide-react";
import type { ReactNode } from "react";
import { useSession } from "../session/session.js";
import { codeOf, messageOf } from "../ui/errors.js";
import { Empty, Loaded } from "../ui/states.js";
import { EnableTrash } from "./enable-trash.js";
import { firstItems } from "./first-items.js";

/** `denied`: the user lacks `history`, or an older node refuses an owner. `unsupported`: the cluster is older than versions. */
export type Versioning = "enabled" | "suspended" | "off" | "denied" | "unsupported";

/** Only administrators can read a bucket's settings, so this asks the trash. It is never cached: dialogs make promises by it. */
export function useVersioning(store: Store, prefix: string) {
  return useQuery({
    queryKey: ["versioning", store.bucket, prefix],
    queryFn: async ({ signal }): Promise<Versioning> => {
      try {
        for await (const page of store.trash.list(prefix, { signal, pageSize: 1 }).pages()) return page.versioning ?? "off";
        return "off";
      } catch (error) {
        if (codeOf(error) === "forbidden") return "denied";
        // It has no code of its own, and an invalid bucket name must stay an error.
        if (codeOf(error) === "invalid" && /upgrad/i.test(messageOf(error))) return "unsupported";
        throw error;
      }
    },
    gcTime: 0,
  });
}

/** For users who may not list the trash. A delete marker has an id only if versioning was enabled, so that the delete kept the file. */
export async function isInTrash(store: Store, key: string): Promise<boolean> {
  try {
    // An owner sees markers only on a page that has one of their versions.
    const [newest] = (await firstItems(store.versions.list(key, { pageSize: 2 }), 1)).items;
    return newest?.deleteMarker === true && newest.versionId !== "null";
  } catch {
    // The delete has succeeded, and must not be reported as failed.
    return false;
  }
}

interface Props {
  store: Store;
  prefix: string;
  children(versioning: "enabled" | "suspended"): ReactNode;
}

export function IfVersioned({ store, prefix, children }: Props) {
  return (
    <Loaded query={useVersioning(store, prefix)}>
      {(versioning) =>
        versioning === "enabled" || versioning === "suspended" ? (
          children(versioning)
        ) : (
          <NoVersions bucket={store.bucket} versioning={versioning} />
        )
      }
    </Loaded>
  );
}

export function NoVersions({ bucket, versioning }: { bucket: string; versioning: Exclude<Versioning, "enabled"> }) {
  const { role } = useSession();
  switch (versioning) {
    case "denied":
      return (
        <Empty icon={Lock} title="No access to old versions">
          <p>
            Deleted and replaced files need the permission <code>history</code>.
          </p>
        </Empty>
      );
    case "unsupported":
      return (
        <Empty icon={History} title="This cluster keeps no old versions">
          Versions and the trash become available once all nodes are upgraded.
        </Empty>
      );
    case "suspended":
      return (
        <Empty icon={History} title="Versioning is suspended">
          Restoring needs it enabled in the bucket's settings.
        </Empty>
      );
    case "off":
      return (
        <Empty icon={History} title="This bucket keeps no old versions">
          Deleting or replacing a file is final.
          {role === "admin" ? <EnableTrash bucket={bucket} /> : " An administrator can turn on the trash."}
        </Empty>
      );
  }
}
