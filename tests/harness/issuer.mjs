// An app that issues its own JWTs, with a shared secret. Nodes never contact it.

import { createHmac, randomBytes } from "node:crypto";

const URL = "https://issuer.test";
const AUDIENCE = "app";
/** Longer than any test. */
const TOKEN_S = 4 * 3600;

export class Issuer {
  secret = randomBytes(32).toString("hex");

  /** Makes it the default issuer of the cluster that `cli` administers. */
  async register(cli) {
    await cli.run("issuer", "set", "--url", URL, "--audience", AUDIENCE, "--secret-file", await cli.file(this.secret));
  }

  token(sub, claims = {}) {
    const parts = [{ alg: "HS256" }, { iss: URL, aud: AUDIENCE, sub, exp: Math.ceil(Date.now() / 1000) + TOKEN_S, ...claims }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${signed}.${createHmac("sha256", this.secret).update(signed).digest("base64url")}`;
  }
}
