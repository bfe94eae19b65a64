/** The entry `holdfast/preview`: a picture's dimensions and placeholder, kept in its object's metadata. */

export { describe } from "./preview/describe.js";
export { type Preview, previewOf } from "./preview/preview-of.js";
