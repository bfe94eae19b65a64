// Calls STS without an SDK.

import { answers } from "./objects.mjs";
import { REGION, send, Wire } from "./wire.mjs";

export const FORM = { "content-type": "application/x-www-form-urlencoded" };

/** `caller` is a JWT, or credentials for AssumeRole. */
export function sts(url, caller, fields) {
  const request = (own) => ({ headers: FORM, body: `${new URLSearchParams({ Version: "2011-06-15", ...own, ...fields })}` });
  if (typeof caller === "string") return send("POST", url, request({ Action: "AssumeRoleWithWebIdentity", WebIdentityToken: caller }));
  return new Wire(url, caller, REGION, "sts").send("POST", "/", request({ Action: "AssumeRole" }));
}

/** The same, resolving to the session's credentials. */
export async function assume(url, caller, fields) {
  return credentialsOf(await answers(sts(url, caller, fields), "200"));
}

export function credentialsOf({ body }) {
  const field = (name) => `${body}`.match(`<${name}>([^<]+)`)[1];
  return { accessKeyId: field("AccessKeyId"), secretAccessKey: field("SecretAccessKey"), sessionToken: field("SessionToken") };
}

/** AssumeRole's field for a policy of one statement. */
export function allowing(Action, resource, more) {
  return { Policy: JSON.stringify({ Statement: [{ Effect: "Allow", Action, Resource: `arn:aws:s3:::${resource}`, ...more }] }) };
}
