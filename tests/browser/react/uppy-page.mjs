// The globals of Uppy's scenarios.

export { default as Uppy } from "@uppy/core";
export { Holdfast } from "holdfast/uppy";
export { showUploader } from "manual:dashboard";
export { photoUploader } from "manual:photo-uploader";
