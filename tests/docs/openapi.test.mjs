// Checks docs/openapi.yaml against the OpenAPI schema, the router's source and a real node.

import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server, USER_RULES } from "../harness/server.mjs";
import { ROOT, read } from "./markdown.mjs";

const require = createRequire(join(ROOT, "docs/site/"));
const { compileErrors, dereference, validate } = require("@readme/openapi-parser");
const ajv = new (require("ajv/dist/2020"))();

const FILE = join(ROOT, "docs/openapi.yaml");
const METHODS = ["get", "put", "post", "patch", "delete"];
/** Every other route answers these too, for browsers and as its `GET`. */
const TUS_METHODS = ["options", "head"];
const TUS = { "tus-resumable": "1.0.0" };
/** The .proto files describe gRPC, and MinIO its admin API. */
const OTHER_PROTOCOLS = /^\/(holdfast\.v1\.|grpc\.|minio\/admin\/)/;
/** The ways in which the source names a query parameter. The first group holds the names as string literals. */
const PARAMETER_READS = [
  /\bparameter\([^"\n]*("\w+")\)/g,
  /\b(?:query|pair|parameter)\.(?:contains|starts_with|strip_prefix)\(("[\w=]+")\)/g,
  /form_urlencoded::parse(.*?)\n\}/gs,
];

const { paths, components } = await dereference(FILE);
// Clients must accept new fields, but this test must not.
for (const schema of Object.values(components.schemas)) schema.additionalProperties = false;
const operations = Object.entries(paths).flatMap(([path, item]) => [...METHODS, ...TUS_METHODS].filter((method) => item[method]).map((method) => ({ path, method, ...item[method] })));

const source = (file) => read(file).split("#[cfg(test)]\nmod tests")[0].replace(/^ *\/\/.*/gm, "");
const captures = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]);
const distinct = (names) => [...new Set(names)].sort();

test("the file is valid OpenAPI", async () => {
  const result = await validate(FILE);
  assert(result.valid, compileErrors(result));
});

test("it has exactly the router's paths", () => {
  const routed = captures(source("node/http/src/route.rs"), /"(\/[^"]*)"/g).filter((path) => !OTHER_PROTOCOLS.test(path));
  const stem = (path) => path.replace(/(?<=.)\/(\{.*)?$/, "");
  // The console is the router's default.
  const ofConsole = ["/", ...captures(source("node/http/src/page.rs"), /const SIGN_IN: &str = "(.*)"/g)];
  assert.deepEqual(distinct(Object.keys(paths).map(stem)), distinct([...ofConsole, ...routed.map(stem)]));
});

test("it has exactly the query parameters that the handlers read", () => {
  const files = ["node/http/src", "node/frontend/src/http"].flatMap((folder) => readdirSync(join(ROOT, folder), { recursive: true }).map((file) => join(folder, file)));
  const handlers = files.filter((file) => file.endsWith(".rs")).map(source).join("\n");
  const reads = [...PARAMETER_READS.flatMap((pattern) => captures(handlers, pattern)), ...captures(source("core/src/image/options.rs"), /const NAMES(.*?)\];/gs)];
  // A literal before a colon is a field of a response.
  const names = captures(reads.join("\n"), /"([\w-]+)(?:=\w*)?"(?!:)/g);
  const documented = operations.flatMap(({ parameters = [] }) => parameters.filter((parameter) => parameter.in === "query"));
  assert.deepEqual(distinct(documented.map(({ name }) => name)), distinct(names));
});

test("a node answers as the file says", async (t) => {
  const scope = Scope.of(t);
  const node = await Server.start(scope, "node", { secrets: await createSecrets(scope), flags: ["--stop-grace-s=0"] });
  await node.cli.run("bucket", "create", "docs", await node.cli.file(USER_RULES));
  const publicKey = await node.cli.file(generateKeyPairSync("ec", { namedCurve: "P-256" }).publicKey.export({ type: "spki", format: "pem" }));
  await node.cli.run("issuer", "set", "--url=https://issuer.test", "--audience=console", `--public-key-file=${publicKey}`, "--console");
  const link = await node.cli.run("share", "folder", "docs/folder/", "--list");
  const values = { bucket: "docs", key: "folder/a.png", path: "a.png", token: link.trim().split("/").at(-2) };
  const url = (path) => path.replace(/\{(\w+)\}/g, (_, name) => values[name]);
  const [object, file] = ["/o/{bucket}/{key}", "/_s/{bucket}/{token}/{path}"];
  const seen = new Set();

  async function expect(status, method, path, { query = "", ...options } = {}) {
    const { responses, security } = paths[path][method];
    const response = await node.request(method.toUpperCase(), url(path) + query, { token: security?.length === 0 ? null : undefined, ...options });
    const label = `${method} ${path}${query}`;
    assert.equal(response.status, status, label);
    const entry = status in responses ? status : "default";
    const { headers = {}, content = {} } = responses[entry];
    for (const name of Object.keys(headers)) assert(response.headers.has(name), `${label} lacks ${name}`);
    const media = content[response.headers.get("content-type")?.split(";")[0]] ?? content["*/*"];
    assert.equal(Boolean(media), response.bytes.length > 0, `${label}: the body or its type`);
    if (media?.schema) assert(ajv.validate(media.schema, JSON.parse(response.text)), `${label}: ${JSON.stringify(ajv.errors)}`);
    seen.add(`${method} ${path} ${entry}`);
    return response;
  }

  const body = readFileSync(join(ROOT, "docs/images/console.png"));
  await expect(201, "put", object, { body, headers: { "if-none-match": "*" } });
  const etag = (await expect(200, "put", object, { body })).headers.get("etag");
  await expect(304, "get", object, { headers: { "if-none-match": etag } });
  await expect(206, "get", object, { headers: { range: "bytes=0-9" } });
  await expect(416, "get", object, { headers: { range: `bytes=${body.length}-` } });
  for (const method of ["get", "put", "delete"]) await expect(412, method, object, { headers: { "if-match": '"other"' } });
  for (const path of ["/minio/health/cluster", "/minio/health/cluster/read"]) await expect(412, "get", path, { query: "?maintenance=true" });

  await expect(200, "get", "/_s/{bucket}/{token}/", { query: "?download" });

  const upload = "/_tus/{upload}";
  const creation = (key) => ({ headers: { ...TUS, "upload-length": "2", "upload-metadata": `bucketName ${btoa("docs")},objectName ${btoa(key)}` } });
  const chunk = { headers: { ...TUS, "upload-offset": "0", "content-type": "application/offset+octet-stream" }, body: "a" };
  await expect(204, "options", "/_tus");
  await expect(409, "post", "/_tus", creation(values.key));
  values.upload = (await expect(201, "post", "/_tus", creation("new"))).headers.get("location").split("/_tus/")[1];
  await expect(204, "patch", upload, chunk);
  await expect(409, "patch", upload, chunk);
  await expect(200, "head", upload, { headers: TUS });
  await expect(204, "delete", upload, { headers: TUS });
  await expect(404, "head", upload, { headers: TUS });

  for (const [path, item] of Object.entries(paths)) {
    if (path.startsWith("/_tus")) {
      for (const method of METHODS.filter((method) => !item[method])) {
        assert.equal((await node.request(method.toUpperCase(), url(path), { headers: TUS })).status, 405, `${method} ${path}`);
      }
      continue;
    }
    await expect(200, "get", path);
    assert.equal((await node.request("HEAD", url(path))).status, 200, `head ${path}`);
    for (const method of METHODS.filter((method) => !item[method])) {
      // The token of a folder link authenticates only reads.
      assert.equal((await node.request(method.toUpperCase(), url(path))).status, path.startsWith("/_s/") ? 401 : 405, `${method} ${path}`);
    }
  }
  for (const { name, schema } of paths[object].get.parameters.filter(({ schema }) => schema.enum || schema.maximum)) {
    const query = (value) => `?${new URLSearchParams({ width: 8, height: 8, [name]: value })}`;
    for (const value of schema.enum ?? [schema.minimum, schema.maximum]) await expect(200, "get", object, { query: query(value) });
    for (const value of schema.enum ? ["other"] : [schema.minimum - 1, schema.maximum + 1]) await expect(400, "get", object, { query: query(value) });
  }

  await expect(204, "delete", object);
  for (const [method, path] of [["delete", object], ["get", object], ["get", file]]) await expect(404, method, path);
  values.token = "invalid";
  for (const { method, path } of operations.filter(({ responses }) => responses.default)) {
    await expect(401, method, path, { token: null, ...(path === "/_tus" ? creation("other") : { headers: chunk.headers }) });
  }

  // A healthy node fails no probe.
  const documented = operations.flatMap(({ method, path, responses }) => Object.keys(responses).filter((status) => status !== "503").map((status) => `${method} ${path} ${status}`));
  assert.deepEqual(distinct(seen), distinct(documented));
});
