/** A file's versions. Under `owner = true`, an older node shows these although it denies the trash. */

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
