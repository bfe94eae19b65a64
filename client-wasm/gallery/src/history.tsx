/** A file's versions: view, download, restore and delete them, and upload a new one. */

import type { ObjectInfo, ObjectVersion } from "holdfast";
import { useVersions } from "holdfast/react";
import { Download, Eye, EyeOff, Trash2, Upload } from "lucide-react";
import { useRef, useState } from "react";

import { IconButton, Problem, Sheet, Spinner } from "./controls.js";
import { save } from "./download.js";
import { isOwn, type Library } from "./library.js";
import { told, usePerform } from "./notices.js";
import { nameOf } from "./paths.js";
import { Preview } from "./preview/preview.js";
import { useAsk } from "./questions.js";
import { dateText, sizeText } from "./text.js";
import { descriptionOf } from "./upload-tree.js";
import { useAction } from "./use-async.js";

interface Props {
  readonly library: Library;
  readonly file: ObjectInfo;
  onChanged(): void;
}

export function HistoryDialog({ library, file, onChanged, onClose }: Props & { onClose(): void }) {
  const picker = useRef<HTMLInputElement>(null);
  const { run, isBusy, error } = useAction();
  const perform = usePerform();

  async function replaceWith(content: File): Promise<void> {
    await library.store.put(file.key, content, await descriptionOf(content));
    onChanged();
    perform(told({ text: `Uploaded a new version of “${nameOf(file.key)}”.` }));
  }

  return (
    <Sheet title={`Versions of ${nameOf(file.key)}`} className="history" onClose={onClose}>
      <p>
        {isOwn(library) ? "Earlier versions are kept for as long as the trash." : "Only the owner sees earlier versions."}
        {" "}If this file is shared on its own, that sharing works only while the shared version is the current one.
      </p>
      <button type="button" disabled={isBusy} onClick={() => picker.current?.click()}>
        {isBusy ? <Spinner /> : <Upload size={18} />} Upload new version
      </button>
      <input
        id="pick-version"
        ref={picker}
        type="file"
        hidden
        onChange={({ target }) => {
          const content = target.files?.[0];
          if (content) run(() => replaceWith(content));
          target.value = "";
        }}
      />
      <Problem error={error} />
      {isOwn(library) && <Versions library={library} file={file} onChanged={onChanged} />}
    </Sheet>
  );
}

function Versions({ library, file, onChanged }: Props) {
  const { versions, restore, purge, complete, loading, error } = useVersions(library.store, file.key);
  const [viewedId, setViewedId] = useState<string>();
  const action = useAction();
  const perform = usePerform();
  const ask = useAsk();
  const readable = versions.filter((version): version is ObjectVersion => !version.deleteMarker && !version.lost);

  async function onDownload({ key, versionId }: ObjectVersion): Promise<void> {
    const response = await library.store.versions.get(key, versionId);
    save(nameOf(key), [await response.arrayBuffer()]);
  }

  async function onRestore({ key, versionId, modified }: ObjectVersion): Promise<void> {
    await restore(key, versionId);
    onChanged();
    perform(told({ text: `Restored the version of ${dateText(modified)}.` }));
  }

  async function onPurge({ key, versionId, modified }: ObjectVersion): Promise<void> {
    const question = { title: "Delete this version forever?", text: `The version of ${dateText(modified)} cannot be restored afterwards.` };
    if (!await ask({ ...question, action: "Delete forever" })) return;
    await purge(key, versionId);
    perform(told({ text: "Deleted the version." }));
  }

  return (
    <>
      <Problem error={action.error ?? error} />
      <ul aria-label="Versions">
        {readable.map((version) => {
          const { versionId, current, modified, size } = version;
          const isViewed = versionId === viewedId;
          return (
            <li key={versionId}>
              <div className="row">
                <div className="grow">
                  <div>{dateText(modified)}</div>
                  <small>{sizeText(size)}</small> {current && <small className="badge">Current</small>}
                </div>
                <div className="actions row">
                  {!current && <button type="button" disabled={action.isBusy} onClick={() => action.run(() => onRestore(version))}>Restore</button>}
                  {!current && <IconButton icon={Trash2} label="Delete forever" disabled={action.isBusy} onClick={() => action.run(() => onPurge(version))} />}
                  <IconButton icon={Download} label="Download" disabled={action.isBusy} onClick={() => action.run(() => onDownload(version))} />
                  <IconButton icon={isViewed ? EyeOff : Eye} label="View" aria-expanded={isViewed} onClick={() => setViewedId(isViewed ? undefined : versionId)} />
                </div>
              </div>
              {isViewed && <figure className="stage"><Preview library={library} file={version} versionId={current ? undefined : versionId} /></figure>}
            </li>
          );
        })}
      </ul>
      {!complete && !loading && !error && <p>Only the newest versions are shown.</p>}
    </>
  );
}
