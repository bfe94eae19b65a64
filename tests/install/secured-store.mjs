// Rules for `npx holdfast-server --rules`, and requests to its node and its token endpoint.

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";

import { readBanner } from "./npm-packages.mjs";

/** @param {string} prefix @param {string[]} verbs */
export const rule = (prefix, verbs) => `[[allow]]\nprefix = "${prefix}"\nverbs = ${JSON.stringify(verbs)}\n`;
export const OWN_FOLDER = rule("users/{sub}/", ["read", "create", "replace"]);

/** Waits until the launcher is ready. @param {import("./project.mjs").Job} job */
export async function securedStore(job) {
  const { endpoint, snippet } = await readBanner(job);
  const tokenUrl = /'(http:\S+)\?/.exec(job.stdout)?.[1] ?? assert.fail(job.stdout);
  /** @param {string} user */
  const token = async (user, claims = {}, query = "") =>
    (await send(`${tokenUrl}?user=${encodeURIComponent(user)}${query}`, { body: JSON.stringify(claims) })).body;
  /** @param {string} method @param {string} path @param {string} [bearer] */
  const status = async (method, path, bearer) =>
    (await send(`${endpoint}/o/${path}`, { method, headers: bearer ? { authorization: `Bearer ${bearer}` } : {} })).status;
  return { job, endpoint, snippet, tokenUrl, token, status };
}

/** @typedef {{ method?: string, headers?: Record<string, string | undefined>, body?: string }} Sent */

/** Unlike `fetch`, it can set `Host`. @param {string} url @param {Sent} sent */
export async function send(url, { method = "POST", headers = {}, body }) {
  const [response] = await once(request(url, { method, headers, agent: false }).end(body), "response");
  return { status: response.statusCode, allowed: response.headers["access-control-allow-origin"], body: await text(response) };
}
