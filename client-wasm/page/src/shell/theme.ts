/** The colour scheme follows the system's, unless the user has chosen the other one. */

import { savedTheme } from "../session/storage.js";

const { style } = document.documentElement;

export function restoreTheme(): void {
  style.colorScheme = savedTheme.read() ?? "";
}

export function toggleTheme(): void {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  const next = (style.colorScheme || system) === "dark" ? "light" : "dark";
  style.colorScheme = next === system ? "" : next;
  savedTheme.write(style.colorScheme || undefined);
}
