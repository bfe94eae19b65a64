// The accounts that flood, each with a folder that it may write and objects to read there.

import { randomBytes } from "node:crypto";

import { BUCKET, PUBLIC_FOLDER } from "../harness/secured-node.mjs";
import { noise } from "../images/pictures.mjs";
import { credentialsOf } from "../s3/harness/sts.mjs";
import { Wire } from "../s3/harness/wire.mjs";
import { call } from "./grpc.mjs";
import { decode } from "./protobuf.mjs";
import { encodeRequest } from "./schema.mjs";

export const MIB = 1 << 20;
export const ACCOUNTS = ["user", "anonymous", "grantee"];

/** More than the kernel buffers for a connection, so that an unread response stays with the node. */
const LARGE_BYTES = 16 * MIB;

/** Stores `inline`, the largest object that fits one message, `large` and `picture`. `chunks` is what Chunks/Read needs of `large`. */
export async function prepareAccount(node, name) {
  const folder = name === "anonymous" ? PUBLIC_FOLDER : "users/mallory/";
  const grant = (await node.cli.run("grant", "create", `${BUCKET}/${folder}`, "--user=trudy", "--role=editor")).trim();
  const token = { user: node.issuer.token("mallory"), grantee: `hfa_${BUCKET}_${grant}_${node.issuer.token("trudy")}` }[name];
  const link = new URL(await node.cli.run("share", "folder", `${BUCKET}/${folder}`, "--list")).pathname;
  const [inline, large, picture, scratch] = ["inline", "large", "picture", "scratch"].map((key) => folder + key);
  await node.put(inline, randomBytes(MIB));
  await node.put(large, randomBytes(LARGE_BYTES));
  await node.put(picture, await noise(1200, 1000).png().toBuffer());

  const session = node.session();
  const [response] = await call(session, token, "Objects/Get", [encodeRequest("GetRequest", { bucket: BUCKET, key: large })]);
  session.destroy();
  const fields = decode(response);
  const chunks = { upload: fields.get(4), size: LARGE_BYTES, hash: decode(fields.get(1)).get(6) };
  const s3 = name === "user" ? await prepareSession(node, token, scratch) : undefined;
  return { name, token, s3, folder, link, inline, large, picture, scratch, chunks };
}

/** A user's temporary credentials, and an open multipart upload. */
async function prepareSession(node, token, key) {
  const credentials = credentialsOf(await node.request("POST", `/?Action=AssumeRoleWithWebIdentity&DurationSeconds=43200&WebIdentityToken=${token}`));
  const query = `uploads&X-Amz-Security-Token=${credentials.sessionToken}`;
  const { body } = await node.request("POST", new Wire(node.url, credentials).presign("POST", `/${BUCKET}/${key}?${query}`).slice(node.url.length));
  return { credentials, uploadId: `${body}`.match(/<UploadId>(\w+)/)[1] };
}
