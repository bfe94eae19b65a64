// Gives a JWT for any user name to scripts and pages on this machine. It stands in for an identity provider.

import { createServer } from "node:http";

import { SignJWT } from "jose";

import { HOST } from "./options.mjs";

/** @import { IncomingMessage, ServerResponse } from "node:http" */

/** Neither has a port, so that tokens and signed URLs stay valid on another one. */
export const ISSUER = "urn:holdfast:local";
export const AUDIENCE = "holdfast";

const LOOPBACK_NAME = /^(127\.0\.0\.1|\[::1\]|([a-z\d-]+\.)*localhost)(:\d+)?$/i;
/** The node's limit for `sub`. */
const USER_BYTES_MAX = 255;
/** Keeps a token under the 16 KiB that many HTTP libraries allow for headers. */
const CLAIMS_BYTES_MAX = 8 << 10;
const LIFETIME_S = 3600;
const LIFETIME_S_MAX = 7 * 86_400;
const OWN_CLAIMS = ["iss", "aud", "sub", "iat", "exp"];

class Refusal extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {Uint8Array} secret The issuer's HS256 secret. */
export function createTokenServer(secret) {
  return createServer(async (request, response) => {
    response.setHeader("content-type", "text/plain; charset=utf-8");
    response.setHeader("x-content-type-options", "nosniff");
    response.setHeader("cache-control", "no-store");
    try {
      admit(request, response);
      response.end(request.method === "OPTIONS" ? "" : await issue(request, secret));
    } catch (error) {
      response.writeHead(error instanceof Refusal ? error.status : 500, { connection: "close" });
      response.end(`${/** @type {Error} */ (error).message}\n`);
    }
  });
}

/**
 * Listening on loopback does not keep out other sites, because the developer's browser is on loopback too. A browser
 * names the page in `Origin` on every POST, and a name that was rebound to this machine in `Host`.
 * @param {IncomingMessage} request
 * @param {ServerResponse} response
 */
function admit({ headers: { host = "", origin } }, response) {
  if (!LOOPBACK_NAME.test(host)) throw new Refusal(403, `the host must be localhost or ${HOST}`);
  if (origin === undefined) return;
  if (!LOOPBACK_NAME.test(/^https?:\/\/(.*)/.exec(origin)?.[1] ?? "")) {
    throw new Refusal(403, `only pages on localhost or ${HOST} get tokens`);
  }
  response.setHeader("access-control-allow-origin", origin);
  response.setHeader("access-control-allow-headers", "content-type");
}

/** @param {IncomingMessage} request @param {Uint8Array} secret */
async function issue(request, secret) {
  const { pathname, searchParams: query } = new URL(`http://${HOST}${request.url}`);
  const usage = "use POST /token?user=NAME";
  if (pathname !== "/token") throw new Refusal(404, usage);
  if (request.method !== "POST") throw new Refusal(405, usage);
  const unknown = [...query.keys()].find((name) => name !== "user" && name !== "expires_in");
  if (unknown !== undefined) {
    throw new Refusal(400, `unknown parameter ${JSON.stringify(unknown)}; send claims as a JSON object in the body`);
  }
  const user = query.get("user");
  if (!user || Buffer.byteLength(user) > USER_BYTES_MAX) {
    throw new Refusal(400, `the parameter user must have 1 to ${USER_BYTES_MAX} bytes`);
  }
  const lifetimeS = Number(query.get("expires_in") ?? LIFETIME_S);
  if (!Number.isInteger(lifetimeS) || lifetimeS < 1 || lifetimeS > LIFETIME_S_MAX) {
    throw new Refusal(400, `expires_in must be 1 to ${LIFETIME_S_MAX} seconds`);
  }
  return new SignJWT(parseClaims(await readBody(request)))
    .setProtectedHeader({ alg: "HS256", typ: "JWT" })
    .setIssuer(ISSUER)
    .setAudience(AUDIENCE)
    .setSubject(user)
    .setIssuedAt()
    .setExpirationTime(`${lifetimeS}s`)
    .sign(secret);
}

/** @param {IncomingMessage} request */
async function readBody(request) {
  let body = Buffer.alloc(0);
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    body = Buffer.concat([body, chunk]);
    if (body.length > CLAIMS_BYTES_MAX) throw new Refusal(413, `the claims can be at most ${CLAIMS_BYTES_MAX} bytes`);
  }
  return body.toString();
}

/**
 * @param {string} body
 * @returns {Record<string, unknown>}
 */
function parseClaims(body) {
  let claims;
  try {
    claims = JSON.parse(body.trim() || "{}");
  } catch (error) {
    throw new Refusal(400, `the body must be a JSON object of claims: ${/** @type {Error} */ (error).message}`);
  }
  if (typeof claims !== "object" || claims === null || Array.isArray(claims)) {
    throw new Refusal(400, "the body must be a JSON object of claims");
  }
  const taken = OWN_CLAIMS.find((name) => name in claims);
  if (taken) throw new Refusal(400, `the claim ${taken} cannot be given; use the parameters user and expires_in`);
  return claims;
}
