// Follows docs/better-auth.md from an empty folder, with the real Better Auth, Vite and Chromium. npm may have to compile SQLite.

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { ROOT, snippets } from "../docs/markdown.mjs";
import { openProject } from "../docs/project.mjs";
import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until, untilServing } from "../harness/wait.mjs";

const GUIDE = "docs/better-auth.md";
const [install, authScript, serverScript, startServer] = snippets(GUIDE, "Run the accounts server", ["sh", "js", "js", "sh"]);
const [startNode, rules, connect] = snippets(GUIDE, "Connect the store", ["sh", "toml", "sh"]);
const [storeScript, html, mainScript] = snippets(GUIDE, "Sign up and upload", ["js", "html", "js"]);
const [shareHtml, shareScript] = snippets(GUIDE, "Share by e-mail", ["html", "js"]);
const [guestRules, applyGuestRules] = snippets(GUIDE, "Anonymous users", ["toml", "sh"]);

/** The reader's folder, with the guide's accounts server and node. */
class App {
  static async create(t) {
    const app = new App(await openProject(t, binary));
    await app.#install();
    return app;
  }

  constructor(project) {
    this.project = project;
    this.url = project.localize("http://127.0.0.1:3000");
    this.nodeUrl = project.localize("http://127.0.0.1:7070");
  }

  async #install() {
    const { folder, shell, background } = this.project;
    // The package comes from its tarball instead.
    rmSync(join(folder, "node_modules"), { recursive: true });
    mkdirSync(join(folder, "packages"));
    await shell(`npm pack --pack-destination packages ${join(ROOT, "client-wasm/js")}`);
    this.write("install.sh", install.replace("<packages>", "./packages"));
    // Compiling can outlast the timeout of `shell`.
    const installation = background("bash -e install.sh");
    assert.equal(await installation.exited, 0, installation.stderr);
  }

  write(name, text) {
    writeFileSync(join(this.project.folder, name), this.project.localize(text));
  }

  /** Starts or restarts the accounts server with this `auth.js`. */
  async startAccounts(script) {
    this.accounts?.kill("SIGTERM");
    await this.accounts?.exited;
    this.write("auth.js", script);
    this.accounts = this.project.background(startServer);
    await untilServing(this.accounts, `${this.url}/api/auth/ok`);
  }

  async startNode() {
    const [init, serve] = startNode.trim().split("\n");
    await this.project.shell(init);
    await untilServing(this.project.background(serve), `${this.nodeUrl}/readyz`);
  }

  /** Signs in on `page`, which shows the form, with the link that the server prints. */
  async signIn(page, address) {
    const printedBefore = this.accounts.stdout.length;
    const link = () => this.accounts.stdout.slice(printedBefore).match(/^Mail to \S+: (\S+)\n/m)?.[1];
    await page.getByLabel("Your address").fill(address);
    await page.getByRole("button", { name: "Send me a link" }).click();
    await page.getByText("Open the link in your mail.").waitFor();
    await until("the link is printed", link);
    await page.goto(link());
    await page.getByLabel("Upload").waitFor();
  }

  /** Calls a route of Better Auth that opens a session. Resolves to the user's id and a JWT. */
  async openSession(route, body) {
    const headers = { "content-type": "application/json", origin: this.url };
    const response = await fetch(`${this.url}/api/auth/${route}`, { method: "POST", headers, body: JSON.stringify(body) });
    assert.equal(response.status, 200, await response.clone().text());
    const cookie = response.headers.getSetCookie().map((line) => line.split(";")[0]).join("; ");
    const { user } = await response.json();
    const { token } = await (await fetch(`${this.url}/api/auth/token`, { headers: { cookie } })).json();
    return { id: user.id, token };
  }

  async statusOfPut(key, token) {
    const response = await fetch(`${this.nodeUrl}/o/files/${key}`, { method: "PUT", body: "x", headers: { authorization: `Bearer ${token}` } });
    await response.arrayBuffer();
    return response.status;
  }

  async asAdmin(script) {
    return this.project.shell(`export HOLDFAST_TOKEN_FILE=store/admin.key\n${script}`);
  }
}

async function upload(page, name) {
  // The input is hidden until the page listens to it, and setInputFiles does not wait for that.
  await page.getByLabel("Upload").waitFor();
  await page.getByLabel("Upload").setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from("meow") });
  await page.locator("#files").getByText(name).waitFor();
}

async function signOut(page) {
  await page.getByRole("button", { name: "Sign out" }).click();
  await page.getByLabel("Your address").waitFor();
}

test("the Better Auth guide", async (t) => {
  const app = await App.create(t);
  const files = { "server.js": serverScript, "rules.toml": rules, "web/store.js": storeScript, "web/index.html": html, "web/main.js": mainScript };
  for (const [name, text] of Object.entries(files)) app.write(name, text);
  await app.startAccounts(authScript);
  await app.startNode();
  await app.project.shell(connect);
  const page = await (await launchChromium(Scope.of(t))).newPage();
  page.on("pageerror", (error) => t.diagnostic(error.message));

  await t.test("a user signs up and uploads", async () => {
    await page.goto(app.url);
    await app.signIn(page, "ann@example.com");
    await upload(page, "cat.txt");
    const { user } = await (await page.request.get(`${app.url}/api/auth/get-session`)).json();
    assert.equal(await app.asAdmin(`holdfast get files/users/${user.id}/cat.txt`), "meow");
  });

  await t.test("the page's server keeps the database and the keys private", async () => {
    for (const name of ["accounts.db", ".env", "store/admin.key"]) {
      const response = await fetch(`${app.url}/@fs${join(app.project.folder, name)}`);
      await response.arrayBuffer();
      assert.equal(response.status, 403, name);
    }
  });

  await t.test("a grant by e-mail reaches a user who signs up later", async () => {
    // Otherwise Vite would reload the page at a moment of its choice.
    await page.goto("about:blank");
    app.write("web/share.js", shareScript);
    app.write("web/index.html", html.replace("</main>", `${shareHtml}</main>`));
    await app.startAccounts(authScript);
    await page.goto(app.url);
    await page.waitForFunction(() => document.querySelector("#share").onsubmit !== null);
    await page.getByLabel("Recipient").fill("bob@example.com");
    await page.getByRole("button", { name: "Share my folder" }).click();
    await page.getByText("Shared with bob@example.com.").waitFor();
    await signOut(page);

    await app.signIn(page, "bob@example.com");
    await page.getByText("cat.txt from ann@example.com").waitFor();
    await upload(page, "dog.txt");
    assert.deepEqual(await page.locator("#files li").allTextContents(), ["dog.txt"]);
    await page.goto("about:blank");
  });

  await t.test("the page builds for production", async () => {
    await app.project.shell("npx vite build web");
    assert.match(readFileSync(join(app.project.folder, "web/dist/index.html"), "utf8"), /src="\/assets\/.*\.js"/);
  });

  const withGuestsAndPasswords = authScript
    .replace("{ jwt, magicLink }", "{ anonymous, jwt, magicLink }")
    .replace("plugins: [", "emailAndPassword: { enabled: true }, plugins: [anonymous(),");
  await app.startAccounts(withGuestsAndPasswords);

  await t.test("an account with a password has no verified address", async () => {
    const { token } = await app.openSession("sign-up/email", { name: "Eve", email: "carol@example.com", password: "a long enough password" });
    const who = JSON.parse(await app.project.shell(`HOLDFAST_TOKEN=${token} holdfast whoami files --json`));
    assert.equal(who.email, null);
    assert.equal(who.email_problem, "the token's claim emailVerified is not true");
  });

  await t.test("the first rules exclude anonymous users, and those for guests keep the first rule", async () => {
    const guest = await app.openSession("sign-in/anonymous", {});
    assert.equal(await app.statusOfPut(`users/${guest.id}/before`, guest.token), 403);
    assert(guestRules.includes(rules.replace(/^ +/gm, "").trim()), "an edited rule would suspend its grants");

    app.write("rules.toml", guestRules);
    await app.asAdmin(applyGuestRules);
    assert.equal(await app.statusOfPut(`users/${guest.id}/after`, guest.token), 403);
    assert.equal(await app.statusOfPut(`guests/${guest.id}/after`, guest.token), 200);

    // Bob's account is older than the plugin.
    await page.goto(app.url);
    await upload(page, "still-a-member.txt");
  });
});
