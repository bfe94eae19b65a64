/** Checks the argument of `setIssuer`, and converts it to the fields of its request. */

import { list, text, texts } from "./arguments.js";
import { AdminError } from "./error.js";
import type { IssuerDetails, IssuerRequest } from "./types.js";

/** `details` is absent if every setting of {@link IssuerDetails} has its default, so that any node can store the issuer. */
export function issuerFields(request: IssuerRequest) {
  const { name = "default", url, audience, jwksUrl = "", publicKey = "", secret = "", algorithms = [], ...rest } = request;
  const issuer = { ...texts({ name, url, audience, jwksUrl, publicKey, secret }), algorithms: list(algorithms, "algorithms") };
  const details = detailFields(rest);
  const hasDetails = Object.values(details).some((value) => (typeof value === "boolean" ? value : value.length > 0));
  return { issuer, ...(hasDetails && { details }) };
}

function detailFields(details: IssuerDetails) {
  const { moreAudiences = [], console = false, consoleScopes = "", admin = [], monitor = [], ...rest } = details;
  // Ignoring a misspelt key source would trust the keys that OIDC discovery finds.
  const [unknown] = Object.keys(rest);
  if (unknown !== undefined) throw new AdminError("invalid", `an issuer has no field "${unknown}"`);
  if (typeof console !== "boolean") throw new AdminError("invalid", "console must be true or false");
  return {
    moreAudiences: list(moreAudiences, "moreAudiences"),
    console,
    consoleScopes: text(consoleScopes, "consoleScopes"),
    admin: list(admin, "admin"),
    monitor: list(monitor, "monitor"),
  };
}
