// Bundled for Node.js, with the React version under test.

import { useConnection } from "holdfast/react";
import { Album } from "manual:album";
import { Download } from "manual:download";
import { Files } from "manual:files";
import { People } from "manual:people";
import { createElement as h } from "react";
import { renderToString } from "react-dom/server";

export function renderDrive(props) {
  return renderToString(h("div", null, h(Files, props), h(People, props)));
}

export function render(props) {
  return renderToString(h("div", null, h(Album, props), h(Download, props), h(() => useConnection(props.store))));
}
