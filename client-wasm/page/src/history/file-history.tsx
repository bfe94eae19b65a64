/** A file's versions. Under `owner = true`, a user may see these although the trash is denied. */

import type { ObjectInfo, Store } from "holdfast";
import { Loaded } from "../ui/states.js";
import { VersionList } from "./version-list.js";
import { NoVersions, useVersioning } from "./versioning.js";

export function FileHistory({ store, info }: { store: Store; info: Pick<ObjectInfo, "key" | "version"> }) {
  return (
    <Loaded query={useVersioning(store, info.key)}>
      {(versioning) =>
        versioning === "off" || versioning === "unsupported" ? (
          <NoVersions bucket={store.bucket} versioning={versioning} />
        ) : (
          <VersionList store={store} objectKey={info.key} watched={info.version} />
        )
      }
    </Loaded>
  );
}
