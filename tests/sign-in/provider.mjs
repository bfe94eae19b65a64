// Stands in for an identity provider's signing key. Nodes get the public key as a file, so they never contact the provider's URL.

import assert from "node:assert/strict";
import { generateKeyPairSync, sign } from "node:crypto";

/** Longer than any test. */
const TOKEN_S = 4 * 3600;

export class Provider {
  #keys = generateKeyPairSync("rsa", { modulusLength: 2048 });

  /** The options of `issuer set` that make the cluster of `cli` trust this key. */
  async keyOptions(cli) {
    return ["--public-key-file", await cli.file(this.#keys.publicKey.export({ type: "spki", format: "pem" }))];
  }

  /** A JWT with these claims and an expiry. */
  token(claims) {
    const payload = { exp: Math.ceil(Date.now() / 1000) + TOKEN_S, ...claims };
    const parts = [{ alg: "RS256", typ: "JWT" }, payload].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"));
    const signed = parts.join(".");
    return `${signed}.${sign("sha256", Buffer.from(signed), this.#keys.privateKey).toString("base64url")}`;
  }
}

/** The arguments of the first `holdfast issuer set` in a snippet, without its source of keys. */
export function issuerArguments(snippet) {
  const [command] = snippet.replaceAll("\\\n", " ").trim().split("\n");
  const [program, ...words] = command.replace(/--jwks-url \S+/, "").trim().split(/\s+/);
  assert.deepEqual([program, ...words.slice(0, 2)], ["holdfast", "issuer", "set"]);
  return words;
}
