/** URLs without a token. */

import type { Client } from "./client.js";
import { REFRESH_TIMEOUT_MS } from "./discovery.js";
import { type Limits, limitsOf, throwIfEnded } from "./limits.js";
import type { ObjectUrls } from "./object-urls.js";
import type { UrlOptions } from "./types.js";
import { checkKey, parametersOf, queryOf, resolved, srcsetOf } from "./url-query.js";
import type { ObjectRef } from "./url-types.js";
import { text } from "./words.js";

export async function plainUrl(client: Client, urls: ObjectUrls, key: string, options: UrlOptions, limits: Limits): Promise<string> {
  const query = queryOf(parametersOf(options), options.download);
  return urls.of(key, [query], await nodeFor(client, urls, text(key, "the key"), limits));
}

export async function plainSrcset(
  client: Client, urls: ObjectUrls, object: ObjectRef, widths: readonly number[], options: UrlOptions, limits: Limits,
): Promise<string> {
  const [key, pinned] = resolved(object, options);
  const at = (node: string): string => srcsetOf(widths, pinned, (each) => urls.of(key, [queryOf(parametersOf(each), each.download)], node));
  // Bad options fail without waiting for a node.
  at("");
  return at(await nodeFor(client, urls, key, limits));
}

/** The best address that has answered this store; empty if none has. */
async function nodeFor(client: Client, urls: ObjectUrls, key: string, limits: Limits): Promise<string> {
  const { handle, discovery } = client;
  if (client.firstReads.areDue && (urls.publicUrl !== undefined || handle.endpoints.length === 1)) {
    throwIfEnded(limits);
    checkKey(key);
    return "";
  }
  await client.load(limits);
  const answered = (): string => handle.use((core) => core.answeredUrl(urls.bucket, key));
  if (urls.publicUrl === undefined) {
    discovery.refreshSoon();
    if (answered() === "" && handle.endpoints.length > 1) {
      await discovery.ready(limitsOf(Math.min(limits.timeoutMs ?? Infinity, REFRESH_TIMEOUT_MS), limits)).catch(() => undefined);
    }
  }
  return answered();
}
