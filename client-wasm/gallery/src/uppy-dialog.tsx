/** Uppy's Dashboard, to preview and rename files before they are uploaded. It is loaded on first use. */

import Uppy, { type Meta } from "@uppy/core";
import Dashboard from "@uppy/dashboard";
import type { Store } from "holdfast";
import { describe } from "holdfast/preview";
import { Holdfast, type HoldfastBody } from "holdfast/uppy";
import { useEffect } from "react";

import "@uppy/core/css/style.min.css";
import "@uppy/dashboard/css/style.min.css";

export default function UppyDialog({ store, folder, onClose }: { store: Store; folder: string; onClose(): void }) {
  useEffect(() => {
    const uppy = new Uppy<Meta, HoldfastBody>()
      .use(Holdfast, { store, prefix: folder, putOptions: async ({ data }) => ({ metadata: await describe(data as Blob) }) })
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
  }, [store, folder, onClose]);
  return null;
}
