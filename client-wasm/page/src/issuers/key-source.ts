import type { Issuer } from "holdfast/admin";

/** Where nodes get the keys that verify an issuer's tokens. */
export const KEY_SOURCES = {
  discovery: "OIDC discovery",
  jwksUrl: "JWKS URL",
  publicKey: "Public key",
  secret: "Shared secret",
};

export type KeySource = keyof typeof KEY_SOURCES;

export function keySourceOf({ jwksUrl, publicKey, hasSecret }: Issuer): KeySource {
  if (jwksUrl) return "jwksUrl";
  if (publicKey) return "publicKey";
  return hasSecret ? "secret" : "discovery";
}
