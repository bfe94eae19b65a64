// Bundled for Node.js, with the React version under test.

import { useConnection } from "holdfast/react";
import { Album } from "manual:album";
import { Download } from "manual:download";
import { createElement as h } from "react";
import { renderToString } from "react-dom/server";

export function render(props) {
  return renderToString(h("div", null, h(Album, props), h(Download, props), h(() => useConnection(props.store))));
}
