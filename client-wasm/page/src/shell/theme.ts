/** The colour scheme follows the system's, unless the user has chosen the other one. */

import { savedTheme } from "../session/storage.js";

const { dataset } = document.documentElement;

export function restoreTheme(): void {
  dataset.theme = savedTheme.read() ?? "";
}

export function toggleTheme(): void {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (dataset.theme || system) === "dark" ? "light" : "dark";
  dataset.theme = next === system ? "" : next;
  savedTheme.write(dataset.theme || undefined);
}
