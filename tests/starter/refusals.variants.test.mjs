// What `create` and `npm run deploy` refuse, and that a refusal changes nothing.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import { join } from "node:path";
import { test } from "node:test";

import { VERSION } from "../../client-wasm/server/src/binary.mjs";
import { freePort } from "../harness/ports.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server, USER_RULES } from "../harness/server.mjs";
import { build } from "../sites/sites.mjs";
import { App, creator, outputOf } from "./app.mjs";

const PUBLIC_RULE = '\n[[allow]]\nprefix = "shop/"\nanonymous = true\nverbs = ["read"]\n';

test("create refuses bad names, used folders and missing tarballs, and leaves nothing behind", async (t) => {
  const scope = Scope.of(t);
  const create = creator(scope);
  const path = (name) => join(scope.folder, name);
  for (const name of ["My App", "ab", "app-", "a_b", "<b>x", "a".repeat(59)]) {
    assertFails(await create(name, "--packages=packages"), /cannot name the app/, 2);
  }
  assertFails(await create("holdfast", "--packages=packages"), /one of Holdfast's packages/, 2);
  assertFails(await create(), /one directory/, 2);
  assertFails(await create("one", "two"), /one directory/, 2);
  assertFails(await create("my-app", "--force"), /--force/, 2);
  assertFails(await create("my-app"), /--packages/);
  assertFails(await create("my-app", "--packages=tools"), /lacks holdfast-\d/);
  assert.deepEqual(readdirSync(scope.folder).sort(), ["packages", "tools"]);

  mkdirSync(path("used"));
  writeFileSync(path("used/.env"), "mine");
  assertFails(await create("used", "--packages=packages"), /is not empty/);
  assertFails(await create("used/.env/app", "--packages=packages"), /ENOTDIR/);
  assert.deepEqual(readdirSync(path("used")), [".env"]);

  mkdirSync(path("empty"));
  outputOf(await create("empty", "--packages=packages"));
  assert.match(readFileSync(path("empty/.gitignore"), "utf8"), /^\*\.key$/m);

  const unreadable = path(`packages/holdfast-${VERSION}.tgz`);
  rmSync(unreadable);
  mkdirSync(unreadable);
  assertFails(await create("new/my-app", "--packages=packages"), /EISDIR/);
  assert(!existsSync(path("new")));
});

test("a deploy with a mistake names it, and changes nothing", async (t) => {
  const scope = Scope.of(t);
  const app = await App.prepare(scope);
  const open = await Server.start(scope, "open");
  const closedUrl = `http://127.0.0.1:${await freePort()}`;
  const mistakes = [
    { settings: { endpoint: "", clientId: 7 }, error: /"endpoint" needs a value.*"clientId" needs a value/s },
    { settings: { adminKey: "secret" }, error: /"adminKey" is not a setting/ },
    { settings: { endpoint: `${app.node.url}/o` }, error: /without a path/ },
    { settings: { cliEndpoint: "http://store.localhost:8081" }, error: /"cliEndpoint" must be an https URL/ },
    { settings: { endpoint: closedUrl, cliEndpoint: app.node.url }, error: /ECONNREFUSED.*Check "endpoint"/ },
    { settings: { domain: "https://app.localhost" }, error: /must be a host name/ },
    { settings: { siteBucket: "my-app" }, error: /must differ from "bucket"/ },
    { settings: { siteBucket: "Site" }, error: /a bucket name may contain only/ },
    { settings: { endpoint: open.url }, error: /has no authentication/ },
    { settings: { endpoint: closedUrl }, error: /no node could be reached/ },
    { settings: { issuer: closedUrl }, error: /cannot read the identity provider's .*ECONNREFUSED/ },
    { settings: { issuer: `${app.issuer}/` }, error: /calls itself/ },
    { settings: { adminKeyFile: "absent.key" }, error: /"adminKeyFile".*ENOENT/ },
    { file: "deploy.json", content: "{", error: /deploy\.json cannot be read/ },
    { file: "admin.key", content: "wrong", error: /unauthenticated(?!.*cliEndpoint)/s },
    { file: "admin.key", content: await app.node.cli.run("key", "create", "data"), error: /not an admin key/ },
    { file: "rules.toml", content: "\n", error: /rules\.toml is empty/ },
    { file: "rules.toml", content: `${USER_RULES}quotta = 1\n`, error: / rules\.toml: .*line 4.*quotta/s },
    { file: "src/text.ts", content: "export const text: string = 1;", error: /`npm run build` failed/ },
    { file: "public/icon.svg", content: app.read("admin.key"), error: /icon\.svg contains the admin key/ },
    { file: "src/main.tsx", content: app.read("src/main.tsx").replace("auth/oidc", "auth/local"), error: /development sign-in/ },
    { file: "public/_headers", content: "/*\n  not a header\n", error: /_headers.*2/ },
  ];
  const before = await serverState(app);
  for (const { settings, file = "deploy.json", content, error } of mistakes) {
    await t.test(String(error), async () => {
      const original = app.read(file);
      if (settings) app.configure(settings);
      else app.write(file, content);
      const result = await app.deploy();
      app.write(file, original);
      assertRefused(result, error);
    });
  }

  assert.match(outputOf(await app.deploy("--dry-run")), /publish index\.html.*dry run/s);
  assert.match(outputOf(await app.run("npm", "run", "deploy", "--dry-run")), /dry run/);
  outputOf(await app.run("git", "init"));
  app.write("key.txt", app.read("admin.key"));
  app.configure({ adminKeyFile: "key.txt" });
  assertRefused(await app.deploy(), /git would commit the admin key/);
  outputOf(await app.run("git", "add", "key.txt"));
  assertRefused(await app.deploy(), /git tracks the admin key/);
  assert.deepEqual(await serverState(app), before);
});

test("a deploy keeps the settings of others, and updates its own", async (t) => {
  const scope = Scope.of(t);
  const app = await App.prepare(scope);
  const { cli } = app.node;
  async function assertKept(error, ...options) {
    const before = await serverState(app);
    assertRefused(await app.deploy(...options), error);
    assert.deepEqual(await serverState(app), before);
  }

  await cli.run("issuer", "set", "--url=urn:other", "--audience=my-app", `--secret-file=${await cli.file("s".repeat(32))}`);
  await assertKept(/issuer "default" is urn:other/, "--overwrite");
  await cli.run("issuer", "set", `--url=${app.issuer}`, "--audience=phone");
  await assertKept(/accepts the audience "phone", not "my-app"/, "--overwrite");
  await cli.run("issuer", "set", `--url=${app.issuer}`, "--audience=phone", "--audience=my-app");
  const issuers = await app.node.json("issuer", "list");

  await cli.run("site", "deploy", build(scope, { "index.html": "shop" }), "shop", "--domain=shop.localhost");
  app.configure({ domain: "shop.localhost" });
  await assertKept(/already the site of the bucket "shop"/, "--overwrite");
  app.configure({ domain: "app.localhost", siteBucket: "shop" });
  await assertKept(/"shop" exists, and is not the site of app\.localhost/);
  app.configure({ siteBucket: "my-app-site" });

  await cli.put("my-app/users/ann/pay.csv", "private");
  await assertKept(/already holds objects/);
  outputOf(await app.deploy("--overwrite"));
  app.configure({ domain: "second.localhost", siteBucket: "second-site" });
  const rules = app.read("rules.toml");
  app.write("rules.toml", `${rules}${PUBLIC_RULE}`);
  await assertKept(/belongs to the app at app\.localhost/);
  app.write("rules.toml", rules);
  // With identical rules the second app shares the bucket, and the first can still change them below.
  outputOf(await app.deploy());
  app.configure({ domain: "app.localhost", siteBucket: "my-app-site" });

  await cli.run("site", "deploy", app.path("dist"), "my-app-site", "--domain=app.localhost,www.localhost");
  app.write("rules.toml", `public_read = true\n${app.read("rules.toml")}${PUBLIC_RULE}`);
  assert.match(outputOf(await app.deploy()), /NEWLY PUBLIC.*public_read.*\n.*NEWLY PUBLIC.*anyone may read under "shop\/"/);
  assert.match(await cli.run("bucket", "show", "my-app-site"), /www\.localhost/);
  assert.deepEqual(await app.node.json("issuer", "list"), issuers);

  const tightened = (await cli.run("bucket", "show", "my-app")).replace("public_read = true", "public_read = false");
  await cli.run("bucket", "set", "my-app", await cli.file(tightened));
  await assertKept(/edited outside/);
});

test("a deploy shows the warnings of its rules, and advice that works for a changed domain", async (t) => {
  const app = await App.prepare(Scope.of(t));
  app.write("rules.toml", `${app.read("rules.toml")}\n[grants]\ngroups = ["user_metadata.teams"]\n`);
  assert.match(outputOf(await app.deploy()), /warning: .*user_metadata/);

  app.configure({ domain: "new.localhost" });
  const output = outputOf(await app.deploy("--overwrite"));
  const [, advice] = /run this afterwards: holdfast (.*)/.exec(output) ?? assert.fail(output);
  await app.node.cli.run(...advice.split(" ").map((word) => (word === "dist" ? app.path(word) : word)));
  app.write("rules.toml", `${app.read("rules.toml")}${PUBLIC_RULE}`);
  outputOf(await app.deploy());
  assert.match(await app.node.cli.run("bucket", "show", "my-app-site"), /new\.localhost.*app\.localhost/s);
});

test("a moved app is advised to keep its bucket, with or without a changed rule", async (t) => {
  const app = await App.prepare(Scope.of(t));
  outputOf(await app.deploy());
  const advice = /moved from app\.localhost to new\.localhost, keep "my-app".*--overwrite\n.*different app, choose other bucket names/;
  app.configure({ domain: "new.localhost" });
  assertRefused(await app.deploy(), advice);
  app.write("rules.toml", `${app.read("rules.toml")}${PUBLIC_RULE}`);
  assertRefused(await app.deploy(), advice);
  assert.match(outputOf(await app.deploy("--overwrite")), /The app is live at http:\/\/new\.localhost/);
});

test("a deploy may redirect its start page, but reports no success if the domain serves none of its files", async (t) => {
  const app = await App.prepare(Scope.of(t));
  app.write("public/_redirects", "/ /photos 302!\n");
  assert.match(outputOf(await app.deploy()), /The app is live/);
  app.write("public/_redirects", "/* https://elsewhere.localhost/ 302!\n");
  const result = await app.deploy();
  assertFails(result, /does not serve the new page \(status 302, to https:.*public\/_redirects.*not confirmed/s);
  assert.doesNotMatch(result.stdout, /The app is live/);
});

test("a deploy through a proxy without gRPC names cliEndpoint, and works with it", async (t) => {
  const scope = Scope.of(t);
  const app = await App.prepare(scope);
  const proxy = createServer((request, response) => {
    const { url: path, method, headers } = request;
    const upstream = forward(app.node.url, { path, method, headers }, (answer) => answer.pipe(response.writeHead(answer.statusCode, answer.headers)));
    request.pipe(upstream.on("error", () => response.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => proxy.close().closeAllConnections());
  const { port } = proxy.address();

  app.configure({ endpoint: `http://127.0.0.1:${port}` });
  assertRefused(await app.deploy(), /set "cliEndpoint" in deploy\.json/);
  app.configure({ cliEndpoint: app.node.url });
  assert.match(outputOf(await app.deploy()), new RegExp(`The app is live at http://app\\.localhost:${port}/`));
});

function assertRefused(result, error) {
  assertFails(result, error);
  assert.match(result.stderr, /Nothing was changed/);
}

async function serverState({ node }) {
  return { buckets: await node.json("bucket", "list"), issuers: await node.json("issuer", "list") };
}
