// Several audiences, issuers that share a URL, and the roles admin and monitor, set with the commands of docs/sign-in.md.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { snippets } from "../docs/markdown.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, Server, USER_RULES } from "../harness/server.mjs";
import { issuerArguments, Provider } from "./provider.mjs";

const GUIDE = "docs/sign-in.md";
const SET_APPS = issuerArguments(snippets(GUIDE, "Several apps", ["sh"])[0]);
const SET_STAFF = issuerArguments(snippets(GUIDE, "Administrators and the console", ["sh"])[0]);
const LOGIN = "https://login.example.com";
const PARTNER = "https://partner.example.com";
const PRIVATE_KEY = "users/ann/diary.txt";
const PRIVATE_NAME = `photos/${PRIVATE_KEY}`;
const EXIT_INVALID = 2;
const EXIT_FORBIDDEN = 6;

const provider = new Provider();
const tokenFor = (aud, sub, claims) => provider.token({ iss: LOGIN, aud, sub, ...claims });
const ADMIN = tokenFor("console", "olga", { groups: ["all", "ops"], email: "olga@example.com" });
const MONITOR = tokenFor("console", "sam", { groups: ["support"] });

/** A node with the guide's issuers `default` and `staff`, and one private file of Ann's. */
class Site {
  static async start(scope) {
    const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
    const site = new Site(server, await provider.keyOptions(server.cli));
    await site.setIssuer(...SET_APPS);
    await site.setIssuer(...SET_STAFF);
    await server.cli.run("bucket", "create", "photos", await server.cli.file(USER_RULES));
    await server.put(PRIVATE_NAME, "secret");
    return site;
  }

  constructor(server, keyOptions) {
    this.server = server;
    this.keyOptions = keyOptions;
  }

  setIssuer(...words) {
    return this.server.cli.run(...words, ...this.keyOptions);
  }

  /** Sets the issuer `staff` with these roles in place of the guide's. */
  setStaffRoles(...options) {
    return this.setIssuer("issuer", "set", "staff", "--url", LOGIN, "--audience", "console", ...options);
  }

  storeOf(token) {
    const store = new Store({ endpoints: this.server.url, bucket: "photos", token });
    this.server.scope.defer(() => store.close());
    return store;
  }
}

/** The HTTP statuses of reading Ann's file and the metrics. */
async function rightsOf(server, token) {
  const file = await server.object("GET", PRIVATE_NAME, { token });
  const metrics = await server.request("GET", "/metrics", { token });
  return { file: file.status, metrics: metrics.status };
}

const ALL_RIGHTS = { file: 200, metrics: 200 };
const MONITOR_RIGHTS = { file: 403, metrics: 200 };
const NO_RIGHTS = { file: 403, metrics: 403 };

async function statusesOf(urls) {
  const statuses = {};
  for (const [name, url] of Object.entries(urls)) {
    const response = await fetch(url);
    await response.arrayBuffer();
    statuses[name] = response.status;
  }
  return statuses;
}

/** Subtests by name. Each leaves the issuers `default` and `staff` as the guide sets them. */
const SCENARIOS = {
  async "two audiences reach the same files"(site) {
    await site.storeOf(tokenFor("web", "ann")).put("users/ann/note.txt", "from the web");
    const response = await site.storeOf(tokenFor("phone", "ann")).get("users/ann/note.txt");
    assert.equal(await response.text(), "from the web");
    assert.equal(response.info.owner, "user:default:ann");
    assert.equal((await rightsOf(site.server, tokenFor(["web", "phone"], "ann"))).file, 200);

    const other = await site.server.object("GET", PRIVATE_NAME, { token: tokenFor("tv", "ann") });
    assert.equal(other.status, 401);
    assert.match(other.text, /audience/);
  },

  async "a token that names several audiences belongs to its own client, and has no other client's role"(site) {
    const ops = (aud, azp) => tokenFor(aud, "olga", { groups: ["ops"], azp });
    assert.deepEqual(await rightsOf(site.server, ops(["wiki", "console"], "wiki")), { file: 401, metrics: 401 });
    assert.deepEqual(await rightsOf(site.server, ops(["web", "console"], "console")), ALL_RIGHTS);
    assert.equal((await site.storeOf(ops(["web", "console"], "web")).whoami()).owner, "user:default:olga");
  },

  async "what an administrator has signed ends with its audience, and outlasts a further one"(site) {
    const url = (await (await site.server.cliOf(ADMIN)).run("sign", PRIVATE_NAME)).trim();
    const setAudiences = (...audiences) => site.setIssuer("issuer", "set", "staff", "--url", LOGIN, "--admin=groups=ops", ...audiences.map((it) => `--audience=${it}`));
    await setAudiences("console2", "console");
    assert.deepEqual(await statusesOf({ url }), { url: 200 });
    await setAudiences("console2");
    assert.deepEqual(await statusesOf({ url }), { url: 401 });
    await site.setIssuer(...SET_STAFF);
  },

  async "removing a client ends what it has signed, although its tokens name other audiences too"(site) {
    await site.setStaffRoles("--audience=wiki", "--admin=groups=ops");
    const wiki = await site.server.cliOf(tokenFor(["console", "wiki"], "olga", { groups: ["ops"], azp: "wiki" }));
    const url = (await wiki.run("sign", PRIVATE_NAME)).trim();
    assert.deepEqual(await statusesOf({ url }), { url: 200 });
    await site.setIssuer(...SET_STAFF);
    assert.deepEqual(await statusesOf({ url }), { url: 401 });
  },

  async "removing an app ends its users' signed URLs and watches, and no other app's"(site) {
    const sign = (audience) => site.storeOf(tokenFor(audience, "ann")).signedUrl(PRIVATE_KEY);
    const urls = { web: await sign("web"), phone: await sign("phone") };
    const watch = site.storeOf(tokenFor("phone", "ann")).watch("users/ann/")[Symbol.asyncIterator]();
    await watch.next();

    await site.setIssuer("issuer", "set", "--url", LOGIN, "--audience=web");
    await site.server.put("photos/users/ann/later.txt", "later");
    assert.deepEqual(await statusesOf(urls), { web: 200, phone: 401 });
    await assert.rejects(watch.next(), { code: "unauthenticated" });
    await site.setIssuer(...SET_APPS);
  },

  async "whatever makes the issuer refuse a token ends what the token has signed"(site) {
    const setStaff = (...options) => site.setIssuer("issuer", "set", "staff", "--url", LOGIN, ...options);
    const role = "--admin=groups=ops";
    await site.server.cli.run("bucket", "set", "photos", await site.server.cli.file(`${USER_RULES}issuer = "staff"\n`));
    for (const { claims, before, after } of [
      { claims: { azp: "wiki" }, before: ["--audience=console", "--audience=wiki"], after: ["--audience=wiki"] },
      { claims: { azp: "wiki", groups: ["ops"] }, before: ["--audience=console", "--audience=wiki", role], after: ["--audience=wiki", role] },
      { claims: { azp: "other" }, before: ["--audience=console"], after: ["--audience=console", role] },
    ]) {
      await setStaff(...before);
      const token = tokenFor("console", "ann", claims);
      const url = await site.storeOf(token).signedUrl(PRIVATE_KEY);
      assert.deepEqual(await statusesOf({ url }), { url: 200 });
      await setStaff(...after);
      assert.equal((await rightsOf(site.server, token)).file, 401);
      assert.deepEqual(await statusesOf({ url }), { url: 401 }, JSON.stringify(claims));
    }
    await site.server.cli.run("bucket", "set", "photos", await site.server.cli.file(USER_RULES));
    await site.setIssuer(...SET_STAFF);
  },

  async "removing an issuer does not hand its tokens to the console's issuer"(site) {
    await site.server.cli.run("issuer", "rm", "default");
    const { status, text } = await site.server.object("GET", PRIVATE_NAME, { token: tokenFor(["web", "console"], "ann", { azp: "web" }) });
    assert.equal(status, 401);
    assert.match(text, /azp names another client/);
    await site.setIssuer(...SET_APPS);
  },

  async "issuers that share a URL have different users, and no token belongs to both"(site) {
    const namesake = tokenFor("console", "ann");
    assert.equal((await site.storeOf(namesake).whoami()).owner, "user:staff:ann");
    assert.deepEqual(await rightsOf(site.server, namesake), NO_RIGHTS);

    const both = await site.server.object("GET", PRIVATE_NAME, { token: tokenFor(["web", "console"], "ann", { groups: ["ops"] }) });
    assert.equal(both.status, 401);
    assert.match(both.text, /match the issuers default and staff/);
  },

  async "a role works on plain HTTP and gRPC"({ server }) {
    assert.deepEqual(await rightsOf(server, ADMIN), ALL_RIGHTS);
    assert.deepEqual(await rightsOf(server, MONITOR), MONITOR_RIGHTS);
    assert.deepEqual(await rightsOf(server, tokenFor("console", "max", { groups: ["support", "ops"] })), ALL_RIGHTS);

    const admin = await server.cliOf(ADMIN);
    assert.equal(await admin.run("get", PRIVATE_NAME), "secret");
    assert.match(await admin.run("issuer", "list"), /groups=ops/);
    const monitor = await server.cliOf(MONITOR);
    assert.equal((await monitor.status()).nodes.length, 1);
    assertFails(await monitor.attempt("key", "create", "mine"), /needs an admin key/, EXIT_FORBIDDEN);
  },

  async "whoami tells the role"(site) {
    assert.equal((await site.storeOf(ADMIN).whoami()).kind, "admin");
    assert.equal((await site.storeOf(MONITOR).whoami()).kind, "monitor");
  },

  async "the group devops is not ops, nor is another issuer's ops"(site) {
    await site.setIssuer("issuer", "set", "partner", "--url", PARTNER, "--audience", "console");
    const tokens = {
      "a longer group": tokenFor("console", "dev", { groups: ["devops", "ops-readers"] }),
      "a group with a space": tokenFor("console", "dev", { groups: "dev ops" }),
      "another case": tokenFor("console", "dev", { groups: ["Ops"] }),
      "a nested claim": tokenFor("console", "dev", { user_metadata: { groups: ["ops"] } }),
      "the apps' issuer": tokenFor("web", "olga", { groups: ["ops"] }),
      "an issuer at another URL": tokenFor("console", "olga", { iss: PARTNER, groups: ["ops"] }),
    };
    for (const [name, token] of Object.entries(tokens)) {
      assert.deepEqual(await rightsOf(site.server, token), NO_RIGHTS, name);
      assert.equal((await site.storeOf(token).whoami()).kind, "user", name);
    }
  },

  async "STS refuses an administrator and a monitor"({ server }) {
    const assume = (token) => {
      const body = new URLSearchParams({ Action: "AssumeRoleWithWebIdentity", Version: "2011-06-15", WebIdentityToken: token });
      return server.request("POST", "/", { token: null, body });
    };
    assert.match((await assume(tokenFor("console", "dev"))).text, /<SessionToken>/);
    for (const token of [ADMIN, MONITOR]) {
      const { status, text } = await assume(token);
      assert.equal(status, 400);
      assert.match(text, /InvalidIdentityToken.*role/s);
    }
  },

  async "the audit log names the person"({ server }) {
    await (await server.cliOf(ADMIN)).run("bucket", "create", "by-olga");
    const line = await server.untilLogged(({ subject }) => subject === "by-olga");
    assert.equal(line.caller, "user staff:olga");
    assert.equal(line.key_name, "olga@example.com");
    assert(!server.program.stderr.includes(ADMIN));
  },

  async "a role ends with its setting, and so do the URLs, signers, links and grants made with it"(site) {
    const { server } = site;
    const store = site.storeOf(ADMIN);
    const urls = {
      signed: await store.signedUrl(PRIVATE_KEY),
      signer: (await store.signer("users/ann/")).url(await store.head(PRIVATE_KEY)),
      link: (await store.shares.create(PRIVATE_KEY)).url,
    };
    const grant = await store.grants.create("users/ann/", { to: { user: "bob" }, issuer: "default", role: "viewer" });
    const recipient = site.storeOf(tokenFor("web", "bob")).through(grant);
    const working = { signed: 200, signer: 200, link: 200 };
    const onCall = tokenFor("console", "max", { on_call: true });

    await site.setStaffRoles("--admin", "on_call=true", "--admin", "groups=ops");
    assert.deepEqual(await statusesOf(urls), working);
    assert.equal(await (await recipient.get(PRIVATE_KEY)).text(), "secret");
    assert.deepEqual(await rightsOf(server, ADMIN), ALL_RIGHTS);
    assert.deepEqual(await rightsOf(server, onCall), ALL_RIGHTS);
    assert.deepEqual(await rightsOf(server, MONITOR), NO_RIGHTS);

    await site.setStaffRoles("--admin", "on_call=true", "--monitor", "groups=ops");
    assert.deepEqual(await rightsOf(server, ADMIN), MONITOR_RIGHTS);
    await assert.rejects(store.get(PRIVATE_KEY), { code: "forbidden" });
    assertFails(await (await server.cliOf(ADMIN)).attempt("issuer", "list"), /needs an admin key/, EXIT_FORBIDDEN);
    assert.deepEqual(await statusesOf(urls), { signed: 401, signer: 401, link: 401 });
    await assert.rejects(recipient.get(PRIVATE_KEY), { code: "forbidden" });
    assert.deepEqual(await rightsOf(server, onCall), ALL_RIGHTS);

    await site.setIssuer(...SET_STAFF);
    assert.deepEqual(await statusesOf(urls), working);
  },

  async "an open watch ends with the role"(site) {
    const updates = site.storeOf(ADMIN).watch("users/ann/")[Symbol.asyncIterator]();
    await updates.next();
    await site.setStaffRoles();
    await site.server.put("photos/users/ann/later.txt", "x");
    await assert.rejects(updates.next(), { code: "forbidden" });
    await site.setIssuer(...SET_STAFF);
  },

  async "bad settings are refused, and change nothing"({ server, keyOptions }) {
    const before = await server.json("issuer", "list");
    const staff = ["staff", "--url", LOGIN, "--audience", "console"];
    const apps = ["--url", LOGIN, "--audience", "web"];
    const sixteenMore = Array.from({ length: 16 }, (_, index) => `--audience=app-${index}`);
    const cases = [
      { words: [...apps, "--admin", "groups=ops"], reason: /`default` cannot have roles/ },
      { words: [...apps, "--monitor", "groups=ops"], reason: /`default` cannot have roles/ },
      { words: [...staff, "--audience", "phone"], reason: /default already has this url with the audience "phone"/ },
      { words: [...staff, ...sixteenMore], reason: /at most 16 audiences/ },
      { words: [...staff, "--console", "--console-scopes", "profile"], reason: /include openid/ },
      { words: [...staff, "--console-scopes", "openid"], reason: /--console\b/ },
      { words: [...staff, "--admin", "groups"], reason: /such as groups=ops/ },
      { words: [...staff, "--monitor", "groups="], reason: /such as groups=ops/ },
    ];
    for (const { words, reason } of cases) {
      assertFails(await server.cli.attempt("issuer", "set", ...words, ...keyOptions), reason, EXIT_INVALID);
    }
    const secretFile = await server.cli.file("0123456789abcdef".repeat(4));
    const withSecret = await server.cli.attempt("issuer", "set", ...staff, "--console", "--secret-file", secretFile);
    assertFails(withSecret, /--console.*--secret-file/, EXIT_INVALID);
    assert.deepEqual(await server.json("issuer", "list"), before);
  },

  async "nodes publish only what the console needs"({ server }) {
    const { status, text } = await server.request("GET", "/_console/sign-in.json", { token: null });
    assert.equal(status, 200);
    assert.deepEqual(JSON.parse(text), { issuers: [{ name: "staff", url: LOGIN, client_id: "console", scopes: "openid profile email" }] });
  },

  async "a backup and a restore keep the audiences and the roles"(site) {
    const { server } = site;
    await site.setIssuer(...SET_STAFF, "--console-scopes", "openid groups");
    await server.cli.run("backup", "nightly");
    const restored = await Server.start(server.scope, "restored", { secrets: server.secrets });
    await restored.cli.run("restore", "nightly");

    assert.deepEqual(await restored.json("issuer", "list"), await server.json("issuer", "list"));
    assert.deepEqual(await rightsOf(restored, ADMIN), ALL_RIGHTS);
    assert.deepEqual(await rightsOf(restored, MONITOR), MONITOR_RIGHTS);
    assert.equal((await rightsOf(restored, tokenFor("phone", "ann"))).file, 200);
    await site.setIssuer(...SET_STAFF);
  },
};

test("audiences and roles", async (t) => {
  const site = await Site.start(Scope.of(t));
  for (const [name, scenario] of Object.entries(SCENARIOS)) {
    await t.test(name, () => scenario(site));
  }
});
