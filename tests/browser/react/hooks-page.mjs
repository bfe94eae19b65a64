// The globals of the hooks' scenarios. Everything renders under StrictMode.

import { usePicture, useSigner } from "holdfast/react";
import { createElement, memo, StrictMode, useLayoutEffect } from "react";
import { flushSync } from "react-dom";
import { createRoot, hydrateRoot } from "react-dom/client";

export * from "holdfast/preview";
export * from "holdfast/react";
export { Album } from "manual:album";
export { Download } from "manual:download";
export { Files } from "manual:files";
export { People } from "manual:people";

export const h = createElement;
/** What the last call of `probe` has committed, oldest first. */
export const commits = [];

const container = () => document.body.appendChild(document.createElement("div"));
let root;

export function show(element) {
  root ??= createRoot(container());
  flushSync(() => root.render(h(StrictMode, null, element)));
}

/** Takes over `html`. A mismatch is reported like an uncaught error. */
export function hydrate(html, element) {
  root = hydrateRoot(Object.assign(container(), { innerHTML: html }), h(StrictMode, null, element));
}

/** Renders a component that calls `use`, and keeps its last result in the global `now`. Another `key` remounts it. */
export function probe(use, key) {
  commits.length = 0;
  show(h(Probe, { use, key }));
}

function Probe({ use }) {
  const result = use();
  useLayoutEffect(() => {
    globalThis.now = result;
    commits.push(result);
  });
  return null;
}

const Link = memo(({ signer, object }) => h("a", { href: signer?.url(object) }));

/** A picture, and a link that renders only when its props change. Their signer renews itself every second. */
export function Renewing({ store, folder, object }) {
  const options = { expiresIn: "1m", window: "1s" };
  const { src } = usePicture(store, object, { ...options, width: 64 });
  return h("p", null, h("img", { src }), h(Link, { signer: useSigner(store, folder, options).signer, object }));
}
