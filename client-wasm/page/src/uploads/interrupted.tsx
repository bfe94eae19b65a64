/** Large uploads that a closed or reloaded tab left unfinished. A browser needs the user to choose the file again. */

import { useMutation, useQuery } from "@tanstack/react-query";
import type { Store, UnfinishedUpload } from "holdfast";
import { useRef } from "react";
import { useSession } from "../session/session.js";
import { Button } from "../ui/controls.js";
import { formatBytes } from "../ui/format.js";
import { ErrorNotice } from "../ui/states.js";

export function Interrupted({ store }: { store: Store }) {
  const { uploads } = useSession();
  const { data = [] } = useQuery({
    queryKey: ["unfinished", store.bucket],
    queryFn: () => store.unfinished(),
    gcTime: 0,
  });
  const rows = data.filter(
    ({ key }) => !uploads.getSnapshot().some((each) => each.store === store && each.key === key),
  );
  return rows.map((upload) => <Row key={`${upload.updated.getTime()}:${upload.key}`} store={store} upload={upload} />);
}

function Row({ store, upload }: { store: Store; upload: UnfinishedUpload }) {
  const { uploads } = useSession();
  const input = useRef<HTMLInputElement>(null);
  const discard = useMutation({ mutationFn: () => upload.discard() });
  const resume = useMutation({
    mutationFn: async (file: File | undefined) => {
      if (file?.name !== upload.file.name || file.size !== upload.file.size)
        throw new Error(`Choose the same file: ${upload.file.name}.`);
      uploads.add(store, upload.key, file);
    },
  });
  if (discard.isSuccess || resume.isSuccess) return null;
  return (
    <div className="notice warn row wrap">
      <span className="summary">
        The upload of {upload.key} was interrupted at {formatBytes(upload.loaded)} of {formatBytes(upload.file.size)}.
      </span>
      <input
        ref={input}
        type="file"
        hidden
        aria-label="File to resume"
        onChange={(event) => resume.mutate(event.target.files?.[0])}
      />
      <Button onClick={() => input.current?.click()}>Choose file to resume</Button>
      <Button busy={discard.isPending} onClick={() => discard.mutate()}>
        Discard
      </Button>
      <ErrorNotice error={discard.error ?? resume.error} />
    </div>
  );
}
