/** Uppy's Dashboard, to preview and rename photos before they are uploaded. It is loaded on first use. */

import Uppy, { type Meta } from "@uppy/core";
import Dashboard from "@uppy/dashboard";
import { Holdfast, type HoldfastBody } from "holdfast/uppy";
import { useEffect } from "react";

import "@uppy/core/css/style.min.css";
import "@uppy/dashboard/css/style.min.css";

import { type Library, newKey, PHOTO_TYPES } from "./library.js";

export default function UppyDialog({ library, onClose }: { library: Library; onClose(): void }) {
  useEffect(() => {
    const uppy = new Uppy<Meta, HoldfastBody>({ restrictions: { allowedFileTypes: PHOTO_TYPES } })
      .use(Holdfast, { store: library.store, key: ({ meta, size }) => newKey(library, meta.name, size) })
      .use(Dashboard, {
        theme: "auto",
        metaFields: [{ id: "name", name: "Name" }],
        doneButtonHandler: onClose,
        onRequestCloseModal() {
          const isUploading = Object.keys(uppy.getState().currentUploads).length > 0;
          if (!isUploading || confirm("Cancel the uploads?")) onClose();
        },
      });
    void uppy.getPlugin("Dashboard")?.openModal();
    return () => {
      // Removing an open Dashboard would leave the page inert.
      uppy.getPlugin("Dashboard")?.setOptions({ animateOpenClose: false });
      void uppy.getPlugin("Dashboard")?.closeModal({ manualClose: false });
      uppy.destroy();
    };
  }, [library, onClose]);
  return null;
}
