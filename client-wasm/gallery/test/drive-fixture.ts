/** One node and browser for a file of tests. Each test signs in as a user of its own, and checks the node over plain HTTP. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { after, afterEach, before } from "node:test";

import type { Browser, BrowserContextOptions, Page } from "playwright-core";

import { launchChromium } from "../../../tests/harness/browsers.mjs";
import { Scope } from "../../../tests/harness/scope.mjs";
import { LocalStack } from "../dev/local-stack.ts";
import { signInLocally, stateFolder } from "./browser.ts";

type Files = Readonly<Record<string, string | Buffer>>;

interface UserOptions {
  /** Stored before the sign-in, in this order, by their paths in the user's folder. */
  readonly files?: Files;
  readonly device?: BrowserContextOptions;
  /** Replaces the claims that the app asks the token endpoint for. */
  readonly claims?: object;
}

const TYPES: Readonly<Record<string, string>> = {
  txt: "text/plain",
  html: "text/html",
  jpg: "image/jpeg",
  svg: "image/svg+xml",
  pdf: "application/pdf",
  wav: "audio/wav",
  zip: "application/zip",
  xls: "application/vnd.ms-excel",
};

/** A user's folder on the node. */
export class Account {
  readonly #folderUrl: string;
  readonly #headers: Record<string, string>;

  constructor(folderUrl: string, token: string) {
    this.#folderUrl = folderUrl;
    this.#headers = { authorization: `Bearer ${token}` };
  }

  async put(files: Files): Promise<void> {
    for (const [path, content] of Object.entries(files)) {
      const headers = { ...this.#headers, "content-type": TYPES[path.replace(/.*\./, "")] ?? "application/octet-stream" };
      const response = await fetch(this.#urlOf(path), { method: "PUT", headers, body: new Uint8Array(Buffer.from(content)) });
      assert(response.ok, await response.text());
    }
  }

  async delete(...paths: string[]): Promise<void> {
    for (const path of paths) {
      const response = await fetch(this.#urlOf(path), { method: "DELETE", headers: this.#headers });
      assert(response.ok, await response.text());
    }
  }

  /** Each file's text, or null if there is no such file. */
  read(...paths: string[]): Promise<(string | null)[]> {
    return Promise.all(paths.map(async (path) => {
      const response = await fetch(this.#urlOf(path), { headers: this.#headers });
      const text = await response.text();
      assert(response.ok || response.status === 404, text);
      return response.ok ? text : null;
    }));
  }

  #urlOf(path: string): string {
    return this.#folderUrl + path.split("/").map(encodeURIComponent).join("/");
  }
}

/** Construct it inside `describe`. A test fails if one of its pages throws an error. */
export class DriveFixture {
  /** For scratch files. */
  readonly folder = stateFolder();
  readonly #stack = new LocalStack(this.folder);
  readonly #scope = new Scope();
  readonly #pages: Page[] = [];
  readonly #pageErrors: Error[] = [];
  #browser: Browser | undefined;

  constructor() {
    before(async () => {
      [this.#browser] = await Promise.all([launchChromium(this.#scope), this.#stack.start(0)]);
    });
    afterEach(async () => {
      await Promise.all(this.#pages.splice(0).map((page) => page.close()));
      assert.deepEqual(this.#pageErrors.splice(0), []);
    });
    after(async () => {
      await Promise.allSettled([this.#scope.close(), this.#stack.stop()]);
      rmSync(this.folder, { recursive: true, force: true });
    });
  }

  async signIn(user: string, { files = {}, device = {}, claims }: UserOptions = {}): Promise<{ page: Page; account: Account }> {
    const { url, nodeUrl, tokenUrl } = this.#stack;
    const token = await (await fetch(`${tokenUrl}?user=${user}`, { method: "POST" })).text();
    const account = new Account(`${nodeUrl}/o/gallery/users/${user}/`, token);
    await account.put(files);

    assert(this.#browser);
    const page = await this.#browser.newPage(device);
    this.#pages.push(page);
    page.on("pageerror", (error) => this.#pageErrors.push(error));
    if (claims) {
      await page.route((address) => address.href.startsWith(tokenUrl), (route) => route.continue({ postData: JSON.stringify(claims) }));
    }
    await page.goto(url);
    await signInLocally(page, user);
    return { page, account };
  }
}
