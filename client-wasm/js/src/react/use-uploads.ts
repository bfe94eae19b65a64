/** `useUploads`. */

import { useMemo } from "react";

import type { BaseStore } from "../store.js";
import { sessionOf } from "./session.js";
import { Transfer } from "./transfer.js";
import type { UploadsState } from "./types.js";
import { NO_UPLOADS, type UploadList } from "./upload-list.js";
import { useSource } from "./use-source.js";
import type { UserData } from "./user-data.js";

const open = (data: UserData): UploadList => data.uploads;

/** The user's uploads through this store. All components see the same list, and an unmount ends no upload. */
export function useUploads(store: BaseStore): UploadsState {
  const uploads = useSource(store, NO_UPLOADS, open);
  const commands = useMemo(() => commandsOf(store), [store]);
  return useMemo(() => ({ uploads, ...commands }), [uploads, commands]);
}

function commandsOf(store: BaseStore): Omit<UploadsState, "uploads"> {
  const session = sessionOf(store);
  const identify = (): Promise<boolean> => session.identify();
  return {
    upload(key, body, options = {}) {
      const request = { store, key, body, options, identify };
      const transfer = new Transfer(request);
      const result = transfer.start(request);
      // It belongs in the list of the user whose token the put has asked for.
      void session.ofCallMadeNow().then((data) => data.uploads.add(transfer));
      return result;
    },
    clear: () => session.data.uploads.clear(),
  };
}
