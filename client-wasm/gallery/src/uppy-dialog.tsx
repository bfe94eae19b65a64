/** Uppy's Dashboard, to preview and rename files before they are uploaded. It is loaded on first use. */

import Uppy, { type Meta } from "@uppy/core";
import Dashboard from "@uppy/dashboard";
import { describe } from "holdfast/preview";
import { Holdfast, type HoldfastBody } from "holdfast/uppy";
import { useEffect, useEffectEvent } from "react";

import { mayTakeNames } from "./changes/sharing.js";
import { topOf } from "./file-tree.js";
import type { Library } from "./library.js";
import { parentOf } from "./paths.js";
import type { Ask } from "./questions.js";

import "@uppy/core/css/style.min.css";
import "@uppy/dashboard/css/style.min.css";

/** The Dashboard keeps the focus to itself, so its questions use the browser's own dialog. */
const ask: Ask = async ({ title, text }) => confirm(`${title}\n\n${text}`);

export default function UppyDialog({ library, folder, onClose }: { library: Library; folder: string; onClose(): void }) {
  const { store } = library;
  // A grant's library is a new object with each render, which must not restart the uploads.
  const mayTake = useEffectEvent((paths: readonly string[]) => mayTakeNames({ library, paths, ask }));
  useEffect(() => {
    const uppy = new Uppy<Meta, HoldfastBody>()
      .use(Holdfast, {
        store,
        prefix: folder,
        key: relativePathOf,
        putOptions: async ({ data }) => ({ metadata: await describe(data as Blob) }),
      })
      .use(Dashboard, {
        theme: "auto",
        metaFields: [{ id: "name", name: "Name" }],
        doneButtonHandler: onClose,
        onRequestCloseModal() {
          const isUploading = Object.keys(uppy.getState().currentUploads).length > 0;
          if (!isUploading || confirm("Cancel the uploads?")) onClose();
        },
      });
    uppy.addPreProcessor(async (ids) => {
      const paths = uppy.getFilesByIds(ids).map((file) => folder + topOf(relativePathOf(file)));
      if (!await mayTake(paths)) throw new Error("Nothing was uploaded, because a name is shared.");
    });
    void uppy.getPlugin("Dashboard")?.openModal();
    return () => {
      // Removing an open Dashboard would leave the page inert.
      uppy.getPlugin("Dashboard")?.setOptions({ animateOpenClose: false });
      void uppy.getPlugin("Dashboard")?.closeModal({ manualClose: false });
      uppy.destroy();
    };
  }, [store, folder, onClose]);
  return null;
}

/** A file's name as the user has edited it, below its folders if a folder was dropped. */
function relativePathOf({ meta }: { meta: Meta }): string {
  const droppedPath = typeof meta.relativePath === "string" ? meta.relativePath : "";
  return parentOf(droppedPath.replace(/^\/+/, "")) + meta.name;
}
