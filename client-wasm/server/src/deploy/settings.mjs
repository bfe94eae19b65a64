// Reads and checks deploy.json, which says where an app is deployed. The app's build reads the same file.

import { readFileSync } from "node:fs";

/**
 * @typedef {object} Settings
 * @property {string} endpoint The server's origin.
 * @property {string} [cliEndpoint] The origin for the binary's commands, if a proxy serves gRPC apart from `endpoint`.
 * @property {string} domain The site's host name.
 * @property {string} issuer Exactly the tokens' `iss`.
 * @property {string} clientId
 * @property {string} audience The `aud` of access tokens. Empty: the app sends ID tokens.
 * @property {string} scope
 * @property {string} bucket The bucket of the users' files.
 * @property {string} siteBucket
 * @property {string} adminKeyFile
 * @property {string} [caFile] A private CA of the server, in PEM.
 */

export const SETTINGS_FILE = "deploy.json";

const HOST_NAME = /^([a-z\d]([a-z\d-]*[a-z\d])?\.)+[a-z]([a-z\d-]*[a-z\d])?$/;
const LOOPBACK_HOST = /^(127\.0\.0\.1|\[::1\]|localhost)$/;
const OPTIONAL = ["cliEndpoint", "caFile"];

/** @type {Record<keyof Settings, string>} */
const EXAMPLES = {
  endpoint: "https://store.example.com",
  cliEndpoint: "https://store.example.com:8081",
  domain: "app.example.com",
  issuer: "https://login.example.com",
  clientId: "my-app",
  audience: "",
  scope: "openid profile",
  bucket: "my-app",
  siteBucket: "my-app-site",
  adminKeyFile: "admin.key",
  caFile: "ca.pem",
};

/** Throws one error that lists the file's mistakes. */
export function readSettings() {
  const fields = readFields();
  failOn(fieldProblems(fields));
  const settings = /** @type {Settings} */ (fields);
  failOn(valueProblems(settings));
  return settings;
}

/** The `aud` that the app's tokens have. @param {Settings} settings */
export function tokenAudience({ audience, clientId }) {
  return audience || clientId;
}

/** A site is served on the endpoint's port. @param {Settings} settings */
export function siteUrl({ endpoint, domain }) {
  const url = new URL(endpoint);
  url.hostname = domain;
  return url;
}

/** @returns {Record<string, unknown>} */
function readFields() {
  let fields;
  try {
    fields = JSON.parse(readFileSync(SETTINGS_FILE, "utf8"));
  } catch (cause) {
    const { code, message } = /** @type {NodeJS.ErrnoException} */ (cause);
    const problem = code === "ENOENT" ? "is not in this directory; run this in an app that `create` has written" : `cannot be read: ${message}`;
    throw new Error(`${SETTINGS_FILE} ${problem}`, { cause });
  }
  const isObject = typeof fields === "object" && fields !== null && !Array.isArray(fields);
  if (!isObject) throw new Error(`${SETTINGS_FILE} must hold a JSON object`);
  return fields;
}

/** @param {string[]} problems */
function failOn(problems) {
  if (problems.length > 0) throw new Error([`${SETTINGS_FILE} is not ready:`, ...problems].join("\n  "));
}

/** @param {Record<string, unknown>} fields */
function fieldProblems(fields) {
  const unknown = Object.keys(fields).filter((name) => !Object.hasOwn(EXAMPLES, name));
  const problems = unknown.map((name) => `${JSON.stringify(name)} is not a setting`);
  for (const [name, example] of Object.entries(EXAMPLES)) {
    const value = fields[name];
    if (OPTIONAL.includes(name) && value === undefined) continue;
    if (name === "audience" && value === "") continue;
    if (typeof value !== "string" || value === "") problems.push(`"${name}" needs a value, such as "${example}"`);
    else if (value !== value.trim()) problems.push(`"${name}" begins or ends with white space`);
  }
  return problems;
}

/** @param {Settings} settings */
function valueProblems({ endpoint, cliEndpoint, domain, issuer, scope, bucket, siteBucket }) {
  const problems = [];
  if (!isSecureOrigin(endpoint)) {
    problems.push(originProblem("endpoint"));
  } else if (new URL(endpoint).hostname === domain) {
    problems.push(`"domain" must differ from the endpoint's name, because a site's domain serves nothing else`);
  }
  if (cliEndpoint !== undefined && !isSecureOrigin(cliEndpoint)) problems.push(originProblem("cliEndpoint"));
  if (!HOST_NAME.test(domain)) problems.push(`"domain" must be a host name in lower case, such as "${EXAMPLES.domain}"`);
  if (!isSecureUrl(issuer)) problems.push(`"issuer" must be an https URL, such as "${EXAMPLES.issuer}"; http works only on loopback`);
  if (!scope.split(" ").includes("openid")) problems.push(`"scope" must include openid`);
  if (bucket === siteBucket) problems.push(`"siteBucket" must differ from "bucket", because a site's bucket is public`);
  return problems;
}

/** @param {"endpoint" | "cliEndpoint"} name */
function originProblem(name) {
  return `"${name}" must be an https URL without a path, such as "${EXAMPLES[name]}"; http works only on loopback`;
}

/** @param {string} text */
function isSecureOrigin(text) {
  return isSecureUrl(text) && new URL(text).href === `${new URL(text).origin}/`;
}

/** Whether tokens may travel to this URL. @param {string} text */
function isSecureUrl(text) {
  if (!URL.canParse(text)) return false;
  const { protocol, hostname } = new URL(text);
  return protocol === "https:" || (protocol === "http:" && LOOPBACK_HOST.test(hostname));
}
