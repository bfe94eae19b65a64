// Generated landscapes, wider than a preview and each in other colours.

import { createRequire } from "node:module";

/** @type {typeof import("../../js/node_modules/sharp").default} */
const sharp = createRequire(new URL("../../js/", import.meta.url))("sharp");

/** @param {number} seed @param {"jpeg" | "png" | "webp" | "gif"} format */
export function landscape(seed, format = "jpeg", width = 900) {
  const hue = (seed * 47) % 360;
  const peak = 90 + ((seed * 83) % 380);
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 600 400" width="${width}" height="${(width * 2) / 3}">
    <path d="M0 0H600V400H0" fill="hsl(${hue}, 70%, 82%)"/>
    <circle cx="${600 - peak}" cy="130" r="44" fill="hsl(${(hue + 330) % 360}, 85%, 64%)"/>
    <path d="M0 280L${peak} 120L${peak + 130} 260L600 210V400H0" fill="hsl(${(hue + 150) % 360}, 24%, 55%)"/>
    <path d="M0 320Q160 240 320 315T600 300V400H0" fill="hsl(${(hue + 150) % 360}, 45%, 26%)"/>
  </svg>`;
  return sharp(Buffer.from(svg)).toFormat(format).toBuffer();
}
