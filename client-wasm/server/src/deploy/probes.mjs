// Checks from outside what a visitor's browser will need: the endpoint, the identity provider, the domain and the live site.

import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { get as getHttp } from "node:http";
import { get as getHttps } from "node:https";
import { join, sep } from "node:path";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { rootCertificates } from "node:tls";

import { HOST } from "../options.mjs";
import { BUILD_FOLDER } from "./build.mjs";
import { SETTINGS_FILE, siteUrl } from "./settings.mjs";

/** @import { IncomingMessage } from "node:http" */
/** @import { Settings } from "./settings.mjs" */

const REQUEST_TIMEOUT_MS = 15_000;
/** An ACME order normally takes some seconds. */
const CERTIFICATE_WAIT_MS = 120_000;
const CERTIFICATE_POLL_MS = 1000;
/** How many other files to try if `_redirects` takes the start page elsewhere. */
const OTHER_FILES_MAX = 20;
/** Node.js's codes for a handshake that fails, as one does while the server has no certificate for the name. */
const HANDSHAKE_ERROR = /^(EPROTO|ECONNRESET|ERR_TLS_|ERR_SSL_)/;

/** Throws unless a node answers at the endpoint that the app calls. @param {Settings} settings */
export async function checkEndpoint(settings) {
  const url = new URL("/readyz", settings.endpoint);
  try {
    const { status } = await download(url, settings);
    if (status !== 200) throw new Error(`status ${status}`);
  } catch (cause) {
    throw new Error(`cannot read the server's ${url} (${reasonOf(cause)}). Check "endpoint" in ${SETTINGS_FILE}.`, { cause });
  }
}

/** Throws unless the provider's discovery document offers what the app uses. @param {Settings} settings */
export async function checkProvider(settings) {
  const url = new URL(`${settings.issuer.replace(/\/$/, "")}/.well-known/openid-configuration`);
  let document;
  try {
    const { status, body } = await download(url, settings);
    if (status !== 200) throw new Error(`status ${status}`);
    document = JSON.parse(body.toString());
  } catch (cause) {
    throw new Error(`cannot read the identity provider's ${url} (${reasonOf(cause)}). Check "issuer" in ${SETTINGS_FILE}.`, { cause });
  }
  if (document?.issuer !== settings.issuer) {
    throw new Error(`the identity provider calls itself ${JSON.stringify(document?.issuer)}. Write exactly that as "issuer" in ${SETTINGS_FILE}.`);
  }
  // Some providers have PKCE without listing it.
  const hasPkce = document.code_challenge_methods_supported?.includes("S256") ?? true;
  if (!document.authorization_endpoint || !document.token_endpoint || !hasPkce) {
    throw new Error(`${settings.issuer} does not offer the authorization code flow with PKCE, by which the app signs in`);
  }
}

/** Throws if the domain has no address, since the server could then get no certificate for it. @param {Settings} settings */
export async function checkDomain({ domain }) {
  try {
    await lookup(hostToDial(domain));
  } catch (cause) {
    throw new Error(`${domain} has no address (${reasonOf(cause)}). Point its DNS record at the server first.`, { cause });
  }
}

/**
 * Throws unless the domain serves `index`, or another file of the build if `_redirects` may have changed the start page.
 * @param {Settings} settings
 * @param {{ index: Buffer, isNewDomain: boolean }} expected A new domain may have to wait for its certificate.
 */
export async function checkSite(settings, { index, isNewDomain }) {
  const url = siteUrl(settings);
  const waitMs = isNewDomain && url.protocol === "https:" ? CERTIFICATE_WAIT_MS : 0;
  const { status, location, body } = await downloadWhenCertified(url, settings, waitMs);
  if (status === 200 && body.equals(index)) return;
  const hasRedirects = existsSync(join(BUILD_FOLDER, "_redirects"));
  if (hasRedirects && (await servesOtherFile(settings))) return;

  const answer = location === undefined ? `status ${status}` : `status ${status}, to ${location}`;
  const advice = "domain must lead to the server, and a proxy must pass `Host` on";
  throw new Error(
    `${url} does not serve the new page (${answer}). ` +
      (hasRedirects ? `Check whether a rule of public/_redirects hides all of the app's files. Otherwise, the ${advice}.` : `The ${advice}.`),
  );
}

/** Whether the domain serves a file of the build under its own path. No redirect is followed. @param {Settings} settings */
async function servesOtherFile(settings) {
  const names = readdirSync(BUILD_FOLDER, { recursive: true, encoding: "utf8" });
  const files = names.filter((name) => statSync(join(BUILD_FOLDER, name)).isFile());
  // Vite's assets are named after their content, so they say the most about which build is live.
  const candidates = [...files.filter((name) => name.startsWith(`assets${sep}`)), "index.html"];
  for (const name of candidates.slice(-OTHER_FILES_MAX)) {
    const url = new URL(name.split(sep).map(encodeURIComponent).join("/"), siteUrl(settings));
    const { status, body } = await downloadWhenCertified(url, settings, 0);
    if (status === 200 && body.equals(readFileSync(join(BUILD_FOLDER, name)))) return true;
  }
  return false;
}

/** @param {URL} url @param {Settings} settings @param {number} waitMs */
async function downloadWhenCertified(url, settings, waitMs) {
  const deadline = Date.now() + waitMs;
  for (let attempt = 1; ; attempt++) {
    try {
      return await download(url, settings);
    } catch (cause) {
      const isHandshake = HANDSHAKE_ERROR.test(/** @type {NodeJS.ErrnoException} */ (cause).code ?? "");
      if (!isHandshake || Date.now() >= deadline) {
        const advice = isHandshake ? "The server needs a certificate for it; with ACME, its log says why it has none" : "The domain must lead to the server";
        throw new Error(`cannot load ${url} (${reasonOf(cause)}). ${advice}.`, { cause });
      }
    }
    if (attempt === 1) console.log(`Waiting for the certificate of ${url.hostname}`);
    await sleep(CERTIFICATE_POLL_MS);
  }
}

/** @param {URL} url @param {Settings} settings */
async function download(url, { caFile }) {
  const target = new URL(url);
  target.hostname = hostToDial(url.hostname);
  const request = (url.protocol === "https:" ? getHttps : getHttp)(target, {
    headers: { host: url.host },
    agent: false,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
    ...(caFile && { ca: [...rootCertificates, readFileSync(caFile, "utf8")] }),
  });
  const [response] = /** @type {[IncomingMessage]} */ (await once(request, "response"));
  return { status: response.statusCode, location: response.headers.location, body: await buffer(response) };
}

/** Browsers send names below `localhost` to loopback, but not every system's resolver does. @param {string} name */
function hostToDial(name) {
  return name.endsWith(".localhost") ? HOST : name;
}

/** @param {unknown} error */
function reasonOf(error) {
  const { name, message, code } = /** @type {NodeJS.ErrnoException} */ (error);
  if (name === "AbortError") return `no answer in ${REQUEST_TIMEOUT_MS / 1000} s`;
  return message.trim() || code;
}
