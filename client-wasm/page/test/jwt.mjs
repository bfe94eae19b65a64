// Users' tokens from an issuer with a shared secret.

import { createHmac, randomBytes } from "node:crypto";

export const ISSUER = "https://issuer.invalid";
export const SECRET = randomBytes(32).toString("hex");

/** @param {string} sub */
export function jwt(sub) {
  const parts = [{ alg: "HS256" }, { iss: ISSUER, aud: "app", sub, exp: Math.floor(Date.now() / 1_000) + 3_600 }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${signed}.${createHmac("sha256", SECRET).update(signed).digest("base64url")}`;
}
