/** The CreateSigner RPC, and the URLs that are signed with its key. */

import { blake3 } from "@noble/hashes/blake3.js";

import type { Client } from "./client.js";
import { SIGNED_DAYS_MAX, secondsOf } from "./duration.js";
import { hexOf } from "./hex.js";
import { type Limits, limitsOf, throwIfEnded } from "./limits.js";
import type { ObjectUrls } from "./object-urls.js";
import { plainRead } from "./operation.js";
import { warnOfUnknown } from "./option-names.js";
import { encode, Message } from "./protobuf.js";
import { Renewal } from "./renewal.js";
import { run } from "./run.js";
import type { UrlOptions } from "./types.js";
import { checkKey, folderOf, parametersOf, queryOf, resolved, srcsetOf } from "./url-query.js";
import type { Signer, SignerOptions } from "./url-types.js";
import { check, shown, text } from "./words.js";

/** The latest time that a Date can hold. */
const NEVER_MS = 8.64e15;
/** Far more than the clocks of working nodes differ, and far less than a window through a grant. */
const CLOCK_SKEW_MS_MAX = 60_000;

/** A CreateSignerResponse. */
interface SigningKey {
  /** Empty where URLs need no token. */
  readonly grant: string;
  readonly secret: Uint8Array;
  readonly expiresMs: number;
  readonly renewInMs: number;
  readonly hasFolders: boolean;
}

/** All its requests carry tokens of the caller in `limits`. It has no private fields, so it works through a Proxy. */
export async function createSigner(client: Client, urls: ObjectUrls, prefix: string, options: SignerOptions, limits: Limits): Promise<Signer> {
  const seconds = (option: "expiresIn" | "window"): number => {
    const given = options[option];
    return given === undefined ? 0 : secondsOf(given, option, SIGNED_DAYS_MAX);
  };
  const request = encode([[1, urls.bucket], [2, text(prefix, "the prefix")], [3, seconds("expiresIn")], [4, seconds("window")]]);
  const fetchKey = (within: Limits): Promise<SigningKey> =>
    run(client, { path: "holdfast.v1.Access/CreateSigner", bucket: urls.bucket, key: "", ...plainRead(request), read: signingKeyOf }, within);

  let current = await fetchKey(limits);
  const renewal = new Renewal(current.renewInMs, client.closed, async () => {
    const [before, next] = [current, limitsOf(limits.timeoutMs, { caller: limits.caller })];
    throwIfEnded(next);
    // An anonymous caller would go on as the user who has signed in since.
    const answer = before.grant === "" ? before : await fetchKey(next);
    // Near the end of a window, a node whose clock is behind answers with the previous key. Any other shorter term is real.
    const isPrevious = answer.expiresMs < before.expiresMs && answer.renewInMs <= CLOCK_SKEW_MS_MAX;
    current = isPrevious ? before : answer;
    return { changed: current.grant !== before.grant || hexOf(current.secret) !== hexOf(before.secret), dueInMs: answer.renewInMs };
  });

  const tokenFor = (key: string, signed: readonly string[]): string => {
    check(key.startsWith(prefix), `the key ${shown(key)} is outside the signer's prefix ${shown(prefix)}`);
    checkKey(key);
    return current.grant && `${current.grant}.${hexOf(blake3(new TextEncoder().encode(signed.join("\0")), { key: current.secret }))}`;
  };
  const sign = (key: string, given: UrlOptions): string => {
    const parameters = parametersOf(given);
    const token = tokenFor(key, [key, ...Object.values(parameters)]);
    return urls.of(key, [queryOf({ token, ...parameters }, given.download)]);
  };
  return {
    prefix,
    get expires() {
      return new Date(current.expiresMs);
    },
    get error() {
      return renewal.error;
    },
    url(object, given = {}) {
      warnOfUnknown("signer.url", given);
      return sign(...resolved(object, given));
    },
    srcset(object, widths, given = {}) {
      warnOfUnknown("signer.srcset", given);
      const [key, pinned] = resolved(object, given);
      return srcsetOf(widths, pinned, (each) => sign(key, each));
    },
    folderUrl(folder, given?: object) {
      warnOfUnknown("signer.folderUrl", given ?? {});
      const token = tokenFor(folderOf(folder), ["", "folder", folder]);
      check(current.hasFolders, "folder URLs need cluster feature level 4: upgrade every node");
      return urls.ofFolder(folder, token && `${token}.${base64url(folder)}`);
    },
    subscribe: (listener) => renewal.subscribe(listener),
    renew: () => renewal.run(),
  };
}

function signingKeyOf(bytes: Uint8Array): SigningKey {
  const reply = new Message(bytes);
  const [grant, secret] = [reply.text(1), new Uint8Array(reply.repeated(2)[0] ?? [])];
  return grant === ""
    ? { grant, secret, expiresMs: NEVER_MS, renewInMs: Infinity, hasFolders: true }
    : { grant, secret, expiresMs: reply.number(3), renewInMs: reply.number(4), hasFolders: reply.number(5) === 1 };
}

function base64url(value: string): string {
  return btoa(String.fromCharCode(...new TextEncoder().encode(value))).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}
