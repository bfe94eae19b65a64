// Runs the snippets of docs/native-apps.md against a secured node, with tokens for the phone's audience.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFile, symlink, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { snippets } from "../docs/markdown.mjs";
import { MIB } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { noise } from "../images/pictures.mjs";
import { isolateClients } from "../s3/harness/clients.mjs";
import { credentialsOf } from "../s3/harness/sts.mjs";
import { python } from "./harness/clients.mjs";
import { BUCKET, Deployment } from "./harness/deployment.mjs";
import { answers } from "./harness/sender.mjs";

const { S3 } = createRequire(new URL("../s3/package.json", import.meta.url))("@aws-sdk/client-s3");
const ISSUER_URL = "https://login.example.com";

test("the guide for native apps", async (t) => {
  const deployment = await Deployment.start(t);
  const { scope, node, issuer } = deployment;
  const path = (name) => join(scope.folder, name);
  const section = (heading, ...languages) =>
    snippets("docs/native-apps.md", heading, languages).map((code) => code.replaceAll("http://127.0.0.1:7070", node.url));
  const tokenFor = (aud, claims) => issuer.token("ann", { iss: ISSUER_URL, aud, ...claims });
  const phone = deployment.user("ann").with({ token: tokenFor("phone") });
  const shell = async (script) => {
    const variables = { TOKEN: phone.token, HOLDFAST_ENDPOINT: node.url, HOLDFAST_TOKEN: deployment.adminKey, no_proxy: "127.0.0.1" };
    const program = scope.spawn("bash", "bash", ["-euo", "pipefail", "-c", `holdfast() { "$0" "$@"; }\n${script}`, binary], variables);
    assert.equal(await program.exited, 0, program.stderr);
    return program.stdout;
  };

  await t.test("both apps' tokens reach the same files", async () => {
    const [commands, rules] = section("Accept the app's tokens", "sh", "toml");
    await deployment.setBucket(BUCKET, "");
    await writeFile(path("rules.toml"), rules);
    // With a shared secret, the node does not contact the issuer.
    await writeFile(path("secret"), issuer.secret);
    assert(commands.includes(`--url ${ISSUER_URL} `));
    await shell(commands.replace(ISSUER_URL, `${ISSUER_URL} --secret-file secret`));
    await phone.create("note", 4, { body: "meow" });
    const read = await node.object("GET", phone.objectOf("note"), { token: tokenFor("web") });
    assert.equal(read.text, "meow");
    await answers(phone.with({ token: tokenFor("other") }).post("other", 4), 401);
  });

  const [javascript, pythonCode] = section("Upload with tus", "js", "python");
  const film = randomBytes(7 * MIB);

  await t.test("tus-js-client, with a new token for each request", async () => {
    await symlink(fileURLToPath(new URL("node_modules", import.meta.url)), path("node_modules"));
    await writeFile(path("upload.mjs"), javascript);
    const { uploadFile } = await import(path("upload.mjs"));
    let tokens = 0;
    const currentToken = async () => tokenFor("phone", { jti: `${tokens++}` });
    await uploadFile(film, { key: "users/ann/clip", contentType: "video/mp4", currentToken });
    assert.equal(tokens, 2);
    const { headers } = await deployment.assertStored(phone, "clip", film);
    assert.equal(headers.get("content-type"), "video/mp4");
    await assert.rejects(uploadFile(film, { key: "users/bob/clip", contentType: "video/mp4", currentToken }), /response code: 403/);
  });

  await t.test("tuspy", async () => {
    await writeFile(path("film.mp4"), film);
    await python(scope, ["-c", pythonCode], { TOKEN: phone.token });
    await deployment.assertStored(phone, "film.mp4", film);
  });

  await t.test("plain HTTP", async () => {
    const picture = await noise(800, 600).jpeg().toBuffer();
    await writeFile(path("cat.jpg"), picture);
    await shell(section("Plain HTTP", "sh")[0]);
    assert(picture.equals(await readFile(path("copy.jpg"))));
    const small = await readFile(path("small.webp"));
    assert.equal(small.toString("latin1", 8, 12), "WEBP");
    const { objects, prefixes, next_page_token } = JSON.parse(await readFile(path("listing.json"), "utf8"));
    assert(objects.some(({ key }) => key === "users/ann/cat.jpg"));
    assert.deepEqual({ prefixes, next_page_token }, { prefixes: [], next_page_token: null });
    await deployment.assertAbsent(phone, "cat.jpg");
  });

  await t.test("an S3 SDK with credentials from STS", async () => {
    const body = await shell(section("S3 SDKs", "sh")[0]);
    assert.match(body, /<Expiration>/);
    isolateClients();
    const s3 = new S3({ endpoint: node.url, region: "us-east-1", forcePathStyle: true, credentials: credentialsOf({ body }) });
    scope.defer(() => s3.destroy());
    await s3.putObject({ Bucket: BUCKET, Key: "users/ann/by S3", Body: "meow" });
    await deployment.assertStored(phone, "by S3", "meow");
    await assert.rejects(s3.putObject({ Bucket: BUCKET, Key: "users/bob/by S3", Body: "meow" }), { name: "AccessDenied" });
  });
});
