// A recorded request has a `path`, and may have a `method`, a `body`, and either a bearer `token` or `s3` credentials.
// Its `row` is the id of the link or grant that it uses, and its `answer` is the released node's.

import { Wire } from "../../s3/harness/wire.mjs";

export const BUCKET = "drive";
/** The folder of the links and grants that a `row` names. */
export const FOLDER = "users/ann/trip/";
export const NOTE = "Ann's note";

/** Sends the requests in order, and resolves to their answers by name. */
export async function replay(node, requests) {
  const answers = {};
  for (const [name, request] of Object.entries(requests)) answers[name] = await answerTo(node, request);
  return answers;
}

/** The status, followed by the error's code or a summary of the content. */
export async function answerTo(node, { method = "GET", path, body, token = null, s3 }) {
  if (s3) return (await new Wire(node.url, s3).send(method, path, { body })).outcome;
  const { status, headers, bytes, text } = await node.request(method, path, { token, body });
  if (status >= 400) return `${status} ${JSON.parse(text).code}`;
  if (method !== "GET") return `${status}`;
  const type = headers.get("content-type");
  if (type === "image/png") return `${status} ${bytes.readUInt32BE(16)} pixels wide`;
  if (type === "application/json") return `${status} ${JSON.parse(text).files.map(({ name }) => name).join()}`;
  return `${status} ${text}`;
}
