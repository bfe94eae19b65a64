// The S3 requests of the floods: unsigned, wrongly signed, and in a user's session. routes.mjs describes the fields.

import { BUCKET } from "../harness/secured-node.mjs";
import { FORM } from "../s3/harness/sts.mjs";
import { Wire } from "../s3/harness/wire.mjs";
import { MIB } from "./accounts.mjs";

const ALGORITHM = "AWS4-HMAC-SHA256";
const WRONG_SIGNATURE = "0".repeat(64);
const UNSIGNED_CHUNKS = { "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "x-amz-trailer": "x-amz-checksum-crc32" };
const BOUNDARY = "flood";
/** Just within the limit of docs/s3.md. */
const DOCUMENT_BYTES = 3 * MIB;
/** Files and aws-chunks stream. Buffered, a few of this size would exceed an account's share. */
const FORM_BYTES = 31 * MIB;
const CHUNK_BYTES = 31 * MIB;
/** Just within the limit of STS and the admin API. */
const CALL_BYTES = 63 << 10;

export function s3Routes(account, accessKeyId) {
  const signed = (payload) => ({ ...wrongSignature(accessKeyId, "s3"), "x-amz-content-sha256": payload });
  const calls = callsOf(account);
  const put = calls.find(({ name }) => name === "PutObject");
  return [
    ...calls.map((route) => variant("unsigned", route)),
    ...calls.map((route) => variant("wrongly signed", { ...route, buffers: undefined }, signed("UNSIGNED-PAYLOAD"))),
    variant("wrongly presigned", { ...put, buffers: undefined, path: `${put.path}?${wrongQuery(accessKeyId)}` }),
    variant("in the scope sts", put, wrongSignature(accessKeyId, "sts")),
    variant("wrongly signed", sts("AssumeRole", ""), wrongSignature(accessKeyId, "sts")),
    variant("with a wrong JWT", sts("AssumeRoleWithWebIdentity", "wrong")),
    variant("unsigned", chunked(put, ""), UNSIGNED_CHUNKS),
    variant("wrongly signed", chunked(put, `;chunk-signature=${WRONG_SIGNATURE}`), signed(`STREAMING-${ALGORITHM}-PAYLOAD`)),
    variant("unsigned", form({ key: account.scratch })),
    variant("wrongly signed", form({ key: account.scratch, ...wrongPolicy(accessKeyId) })),
  ];
}

/** A grantee has no session. */
export function sessionRoutes(node, account) {
  if (!account.s3) return [];
  const { credentials, uploadId } = account.s3;
  const [wire, calls] = [new Wire(node.url, credentials), callsOf(account, uploadId)];
  const signed = (route, headers) => variant("in a session", route, wire.headersFor(route.method, route.path, headers));
  const put = chunked(calls.find(({ name }) => name === "PutObject"), "");
  const { fields } = wire.form(BUCKET, { key: account.scratch, "x-amz-security-token": credentials.sessionToken }, [{ bucket: BUCKET }]);
  return [
    ...calls.map((route) => signed(route)),
    signed(put, { ...put.headers, ...UNSIGNED_CHUNKS }),
    variant("in a session", form(fields)),
    variant("for a session", sts("AssumeRoleWithWebIdentity", account.token)),
  ];
}

/** Headers that are right in everything but the signature. */
export function wrongSignature(accessKeyId, service) {
  const { time, credential } = signingScope(accessKeyId, service);
  const authorization = `${ALGORITHM} Credential=${credential}, SignedHeaders=host;x-amz-date, Signature=${WRONG_SIGNATURE}`;
  return { authorization, "x-amz-date": time };
}

function variant(kind, route, headers) {
  return { ...route, name: `S3 ${route.name} ${kind}`, headers: { ...route.headers, ...headers } };
}

function sts(action, jwt) {
  return { name: `STS ${action}`, method: "POST", path: "/", headers: FORM, ...enclosed(`Action=${action}&WebIdentityToken=${jwt}`, CALL_BYTES, "") };
}

function callsOf({ folder, large, scratch }, uploadId) {
  const object = `/${BUCKET}/${scratch}`;
  return [
    { name: "GetObject", method: "GET", path: `/${BUCKET}/${large}`, buffers: "response" },
    { name: "ListObjectsV2", method: "GET", path: `/${BUCKET}?list-type=2&prefix=${folder}` },
    { name: "PutObject", method: "PUT", path: object, buffers: "request" },
    { name: "UploadPart", method: "PUT", path: `${object}?partNumber=1&uploadId=${uploadId ?? "none"}`, buffers: uploadId && "request" },
    { name: "CreateMultipartUpload", method: "POST", path: `${object}?uploads` },
    { name: "MinIO listen", method: "GET", path: `/${BUCKET}?events=s3:ObjectCreated:Put&prefix=${folder}`, buffers: "response" },
    { name: "MinIO add-user", method: "PUT", path: "/minio/admin/v3/add-user?accessKey=flood", ...enclosed("", CALL_BYTES, "") },
    { name: "DeleteObjects", method: "POST", path: `/${BUCKET}?delete`, ...xml("Delete", `<Object><Key>${scratch}</Key></Object>`) },
    { name: "PutObjectTagging", method: "PUT", path: `${object}?tagging`, ...xml("Tagging", "<TagSet></TagSet>") },
    { name: "CompleteMultipartUpload", method: "POST", path: `${object}?uploadId=none`, ...xml("CompleteMultipartUpload", "") },
  ];
}

function xml(root, content) {
  return { ...enclosed(`<${root}>${content}`, DOCUMENT_BYTES, `</${root}>`), headers: { "content-type": "application/xml" } };
}

function form(fields) {
  const part = (disposition) => `--${BOUNDARY}\r\nContent-Disposition: form-data; ${disposition}\r\n\r\n`;
  const head = Object.entries(fields).map(([name, value]) => `${part(`name="${name}"`)}${value}\r\n`);
  return {
    name: "PostObject",
    method: "POST",
    path: `/${BUCKET}`,
    headers: { "content-type": `multipart/form-data; boundary=${BOUNDARY}` },
    ...enclosed(head.join("") + part('name="file"; filename="file"'), FORM_BYTES, `\r\n--${BOUNDARY}--\r\n`),
  };
}

/** A put of one large aws-chunk. Its `valid` body is cut short. */
function chunked(put, extension) {
  return {
    ...put,
    name: "aws-chunked",
    headers: { "content-encoding": "aws-chunked", "x-amz-decoded-content-length": CHUNK_BYTES },
    ...enclosed(`${CHUNK_BYTES.toString(16)}${extension}\r\n`, CHUNK_BYTES, `\r\n0${extension}\r\n\r\n`),
    oversized: Buffer.from(`${(1024 * MIB).toString(16)}${extension}\r\n`),
  };
}

/** Bodies with spaces between `head` and `tail`. */
function enclosed(head, largestBytes, tail) {
  const opening = Buffer.from(head);
  return {
    buffers: "request",
    valid: Buffer.from(head + tail),
    largest: Buffer.concat([opening, Buffer.alloc(largestBytes, " "), Buffer.from(tail)]),
    opening,
    filler: Buffer.alloc(MIB, " "),
    oversized: opening,
  };
}

function wrongQuery(accessKeyId) {
  const { time, credential } = signingScope(accessKeyId, "s3");
  const parameters = { Algorithm: ALGORITHM, Credential: credential, Date: time, Expires: 3600, SignedHeaders: "host", Signature: WRONG_SIGNATURE };
  return new URLSearchParams(Object.entries(parameters).map(([name, value]) => [`X-Amz-${name}`, value]));
}

function wrongPolicy(accessKeyId) {
  const { time, credential } = signingScope(accessKeyId, "s3");
  const fields = { "x-amz-algorithm": ALGORITHM, "x-amz-credential": credential, "x-amz-date": time };
  const conditions = [{ bucket: BUCKET }, ["starts-with", "$key", ""], ...Object.entries(fields).map(([name, value]) => ({ [name]: value }))];
  const policy = JSON.stringify({ expiration: new Date(Date.now() + 3_600_000).toISOString(), conditions });
  return { ...fields, policy: Buffer.from(policy).toString("base64"), "x-amz-signature": WRONG_SIGNATURE };
}

function signingScope(accessKeyId, service) {
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  return { time, credential: `${accessKeyId}/${time.slice(0, 8)}/us-east-1/${service}/aws4_request` };
}
