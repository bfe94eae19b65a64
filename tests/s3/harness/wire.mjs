// Signs and sends requests without an SDK: for those that no SDK would send, and where retries would hide an answer.

import { createHash, createHmac } from "node:crypto";
import { request } from "node:http";
import { text } from "node:stream/consumers";

export const REGION = "us-east-1";
const ALGORITHM = "AWS4-HMAC-SHA256";

export const digest = (algorithm, bytes, encoding = "hex") => createHash(algorithm).update(bytes).digest(encoding);
const sha256 = (bytes) => digest("sha256", bytes);
const hmac = (key, message) => createHmac("sha256", key).update(message).digest();

export class Wire {
  constructor(endpoint, credentials, region = REGION, service = "s3") {
    this.service = service;
    this.region = region;
    this.endpoint = endpoint;
    this.credentials = credentials;
  }

  /** `path` is percent-encoded. `unsigned` headers are added after signing. */
  send(method, path, { body = "", headers, unsigned, date } = {}) {
    const signed = this.#sign(method, path, { "x-amz-content-sha256": sha256(body), ...headers }, date);
    return send(method, this.endpoint + path, { headers: { ...signed.headers, ...unsigned }, body });
  }

  /** The headers of a request with any body, which the caller sends. */
  headersFor(method, path, headers) {
    return this.#sign(method, path, { "x-amz-content-sha256": "UNSIGNED-PAYLOAD", ...headers }).headers;
  }

  /** As curl 7.88 signs: without `x-amz-content-sha256`. */
  putWithoutHash(path, body) {
    return send("PUT", this.endpoint + path, { headers: this.#sign("PUT", path).headers, body });
  }

  /** Puts signed aws-chunks, and the line `trailer`. `edit` may change their frames, of which the last is the empty chunk. */
  putSignedChunks(path, chunks, edit = (frames) => frames, trailer = "") {
    const headers = chunkedHeaders(`STREAMING-${ALGORITHM}-PAYLOAD${trailer && "-TRAILER"}`, chunks.join("").length);
    if (trailer) headers["x-amz-trailer"] = trailer.split(":")[0];
    const signed = this.#sign("PUT", path, headers);
    let { signature } = signed;
    const frames = [...chunks, ""].map((chunk) => {
      signature = signed.signer.sign(`${ALGORITHM}-PAYLOAD`, signature, sha256(""), sha256(chunk));
      const ofTrailer = signed.signer.sign(`${ALGORITHM}-TRAILER`, signature, sha256(`${trailer}\n`));
      const rest = chunk || (trailer && `${trailer}\r\nx-amz-trailer-signature:${ofTrailer}\r\n`);
      return `${chunk.length.toString(16)};chunk-signature=${signature}\r\n${rest}\r\n`;
    });
    return send("PUT", this.endpoint + path, { headers: signed.headers, body: edit(frames).join("") });
  }

  /** Puts an aws-chunked `body`, announcing `length` decoded bytes and a SHA-256 trailer. */
  putWithTrailer(path, length, body) {
    const headers = chunkedHeaders("STREAMING-UNSIGNED-PAYLOAD-TRAILER", length);
    return this.send("PUT", path, { body, headers: { ...headers, "x-amz-trailer": "x-amz-checksum-sha256" } });
  }

  presign(method, path, expiresS = 3600, date = new Date(), payload = "UNSIGNED-PAYLOAD") {
    const signer = new Signer(this.credentials, this.region, date);
    const url = new URL(this.endpoint + path);
    const parameters = { Algorithm: ALGORITHM, Credential: signer.credential, Date: signer.time, Expires: expiresS, SignedHeaders: "host" };
    for (const [name, value] of Object.entries(parameters)) url.searchParams.set(`X-Amz-${name}`, value);
    return `${url}&X-Amz-Signature=${signer.signRequest(method, url, { host: url.host }, payload)}`;
  }

  /** `path` may end in signed parameters, in their order. */
  presignV2(method, path, expiresS = 3600) {
    const Expires = Math.floor(Date.now() / 1000) + expiresS;
    const Signature = this.signV2(`${method}\n\n\n${Expires}\n${path}`);
    const query = new URLSearchParams({ AWSAccessKeyId: this.credentials.accessKeyId, Expires, Signature });
    return `${this.endpoint}${path}${path.includes("?") ? "&" : "?"}${query}`;
  }

  formV2(bucket, key, expiresS = 3600, conditions = []) {
    const expiration = new Date(Date.now() + 1000 * expiresS);
    const policy = btoa(JSON.stringify({ expiration, conditions: [{ bucket }, { key }, ...conditions] }));
    const fields = { key, AWSAccessKeyId: this.credentials.accessKeyId, policy, signature: this.signV2(policy) };
    return { url: `${this.endpoint}/${bucket}`, fields };
  }

  /** Its policy has only `conditions`, beside those on `given` and the signature's fields. */
  form(bucket, given, conditions) {
    const { credential, time, key } = new Signer(this.credentials, this.region, new Date());
    const fields = { ...given, "x-amz-algorithm": ALGORITHM, "x-amz-credential": credential, "x-amz-date": time };
    const exact = Object.entries(fields).map(([name, value]) => ({ [name]: value }));
    const policy = btoa(JSON.stringify({ expiration: new Date(Date.now() + 3_600_000), conditions: [...exact, ...conditions] }));
    return { url: `${this.endpoint}/${bucket}`, fields: { ...fields, policy, "x-amz-signature": hmac(key, policy).toString("hex") } };
  }

  signV2(message) {
    return createHmac("sha1", this.credentials.secretAccessKey).update(message).digest("base64");
  }

  #sign(method, path, given, date = new Date()) {
    const signer = new Signer(this.credentials, this.region, date, this.service);
    const url = new URL(this.endpoint + path);
    const headers = { host: url.host, "x-amz-date": signer.time, ...given };
    if (this.credentials.sessionToken) headers["x-amz-security-token"] = this.credentials.sessionToken;
    const signature = signer.signRequest(method, url, headers, headers["x-amz-content-sha256"] ?? sha256(""));
    const names = Object.keys(headers).sort().join(";");
    headers.authorization = `${ALGORITHM} Credential=${signer.credential}, SignedHeaders=${names}, Signature=${signature}`;
    return { headers, signature, signer };
  }
}

/** Resolves to `headers`, their unjoined `lines`, `body` and `outcome`: the status and any error code, such as "200" or "404 NoSuchKey". */
export function send(method, url, { headers, body = "" } = {}) {
  const { outgoing, answer } = begin(method, url, { "content-length": Buffer.byteLength(body), ...headers });
  outgoing.end(body);
  return answer;
}

/** As `send`, but the caller writes the body. */
export function begin(method, url, headers) {
  const outgoing = request(url, { method, headers });
  const answer = new Promise((resolve, reject) => outgoing.on("response", resolve).on("error", reject)).then(async (response) => {
    const body = await text(response);
    const outcome = [response.statusCode, ...(body.match(/(?<=<Code>)\w+/) ?? [])].join(" ");
    return { outcome, headers: response.headers, lines: response.headersDistinct, body };
  });
  return { outgoing, answer };
}

export async function postForm({ url, fields }, bytes) {
  return send("POST", url, await encodeForm(fields, bytes));
}

export async function encodeForm(fields, bytes) {
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) form.set(name, value);
  form.set("file", new Blob([bytes]), "cat.txt");
  const encoded = new Response(form);
  return { headers: Object.fromEntries(encoded.headers), body: Buffer.from(await encoded.arrayBuffer()) };
}

function chunkedHeaders(mode, length) {
  return { "content-encoding": "aws-chunked", "x-amz-content-sha256": mode, "x-amz-decoded-content-length": length };
}

/** Signature Version 4 at one time. */
class Signer {
  constructor({ accessKeyId, secretAccessKey }, region, date, service = "s3") {
    this.time = date.toISOString().replace(/[-:]|\.\d+/g, "");
    this.scope = `${this.time.slice(0, 8)}/${region}/${service}/aws4_request`;
    this.credential = `${accessKeyId}/${this.scope}`;
    this.key = this.scope.split("/").reduce(hmac, `AWS4${secretAccessKey}`);
  }

  signRequest(method, url, headers, payload) {
    const names = Object.keys(headers).sort();
    const query = [...url.searchParams].map((pair) => pair.map(encodeURIComponent).join("=")).sort().join("&");
    const lines = names.map((name) => `${name}:${headers[name]}`);
    return this.sign(ALGORITHM, sha256([method, url.pathname, query, ...lines, "", names.join(";"), payload].join("\n")));
  }

  sign(algorithm, ...lines) {
    return hmac(this.key, [algorithm, this.time, this.scope, ...lines].join("\n")).toString("hex");
  }
}
