/** The gallery in Chromium, over https, against a real node and identity provider. Later tests use the first one's photos. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { relative } from "node:path";
import { after, before, describe, test } from "node:test";

import type { Browser, Page } from "playwright-core";

import { launchChromium } from "../../../tests/harness/browsers.mjs";
import { Scope } from "../../../tests/harness/scope.mjs";
import { OidcStack } from "../dev/oidc-stack.ts";
import { ROOT } from "../dev/repository.ts";
import { addPhoto, button, card, deletePhoto, keyOf, loaded, photoNames, signIn, stateFolder } from "./browser.ts";

describe("gallery with OpenID Connect", { timeout: 240_000 }, () => {
  const hosts = new Set<string>();
  const scope = new Scope();
  let folder: string;
  let stack: OidcStack;
  let browser: Browser;
  let alice: Page;
  let bob: Page;
  let visitor: Page;

  /** Each page has its own cookies and storage. */
  async function open(path = "/"): Promise<Page> {
    const page = await browser.newPage();
    page.on("request", (request) => hosts.add(new URL(request.url()).hostname));
    await page.goto(stack.url + path);
    return page;
  }

  before(async () => {
    folder = stateFolder();
    stack = new OidcStack(folder);
    await stack.start(0);
    browser = await launchChromium(scope, [stack.trustFlag]);
    // The visitor needs only the origin, and the app is slow to load.
    [alice, bob, visitor] = await Promise.all([open(), open(), open("/src/style.css")]);
    await Promise.all([signIn(alice, "alice"), signIn(bob, "bob")]);
  });

  after(async () => {
    await Promise.allSettled([scope.close(), stack?.stop()]);
    rmSync(folder, { recursive: true, force: true });
  });

  test("two users upload photos and see them", async () => {
    await addPhoto(alice, "hills.jpg", 130);
    await addPhoto(alice, "dunes #1 ü.jpg", 15);
    await addPhoto(alice, "large.jpg", 200, 2 << 20);
    await addPhoto(bob, "hills.jpg", 280);
    assert.deepEqual(await photoNames(bob), ["hills.jpg"]);
    await alice.locator("#quota", { hasText: /^2\.\d MiB of 1 GiB$/ }).waitFor();
  });

  test("a signed URL opens without sign-in, and an altered one does not", async () => {
    const link = await alice.evaluate((key) => testing.store().signedUrl(key), await keyOf(alice, "large.jpg"));
    const status = (url: string, method = "GET"): Promise<number> =>
      visitor.evaluate(async (request) => (await fetch(request.url, request)).status, { url, method });
    const at = link.length - 10;
    assert.equal(await status(link.slice(0, at) + (link[at] === "a" ? "b" : "a") + link.slice(at + 1)), 401);
    assert.equal(await status(link.replace(/\?.*/, "")), 401);
    assert.equal(await status(link.replace("large.jpg", "hills.jpg")), 403);
    assert.equal(await status(link, "DELETE"), 403);
    assert.equal((await visitor.goto(link))?.status(), 200);
    assert.equal(await visitor.locator("img").evaluate((image: HTMLImageElement) => image.naturalWidth), 640);
  });

  test("neither another user nor an anonymous caller can read, list, overwrite, delete or share a file", async () => {
    for (const [page, owner, expected] of [[bob, "alice", "forbidden"], [alice, "bob", "forbidden"], [bob, "alice", "unauthenticated"]] as const) {
      const codes = await page.evaluate(({ prefix, key, anonymous }) => {
        const store = testing.store(anonymous ? { token: undefined } : {});
        const list = (start: string): Promise<unknown> => store.list(start)[Symbol.asyncIterator]().next();
        return Promise.all([
          store.get(key), store.head(key), list(prefix), list(""), store.put(key, testing.file(10)), store.put(key, testing.file(2 << 20)),
          store.delete(key), store.signedUrl(key), store.signer(prefix), store.shares.create(key),
          store.cluster(), store.buckets.list(), store.buckets.configure("gallery", { publicRead: true }),
        ].map(testing.codeOf));
      }, { prefix: `users/${owner}/`, key: await keyOf({ alice, bob }[owner], "hills.jpg"), anonymous: expected === "unauthenticated" });
      assert.deepEqual(codes, Array(13).fill(expected));
    }
  });

  test("each item of a batch is judged separately", async () => {
    const codes = await bob.evaluate(async () => {
      const [store, keys] = [testing.store(), ["users/bob/batch.png", "users/alice/hills.jpg"]];
      const results = [...await store.putMany(keys.map((key) => ({ key, body: testing.file(10) }))), ...await store.getMany(keys)];
      return results.map((result) => (result.ok ? "ok" : result.error.code));
    });
    assert.deepEqual(codes, ["ok", "forbidden", "ok", "forbidden"]);
  });

  test("neither user can abort the other's upload", async () => {
    for (const [owner, name, other] of [[alice, "alice", bob], [bob, "bob", alice]] as const) {
      const statuses = new Set<string | null>();
      await owner.exposeFunction("abortAsOther", async (bytes: number[]) => void statuses.add(await other.evaluate(async ({ url, body }) => {
        const headers = { "content-type": "application/grpc-web+proto", authorization: `Bearer ${await testing.accessToken({ refresh: false })}` };
        return (await fetch(url, { method: "POST", headers, body: new Uint8Array(body) })).headers.get("grpc-status");
      }, { url: `${stack.node.url}/holdfast.v1.Chunks/Abort`, body: bytes })));
      const size = await owner.evaluate(async (key) => {
        // List and Abort take the same message, which has the upload's id.
        let upload: number[] = [];
        const store = testing.store({
          async fetch(url, init) {
            if (String(url).endsWith("Chunks/List")) {
              upload = [...new Uint8Array(await new Response(init?.body).arrayBuffer())];
            } else if (String(url).endsWith("Chunks/Complete")) {
              await Reflect.get(window, "abortAsOther")(upload);
            }
            return fetch(url, init);
          },
        });
        const info = await store.put(key, testing.file(2 << 20));
        await store.delete(key);
        return info.size;
      }, `users/${name}/unfinished.png`);
      assert.deepEqual([size, ...statuses], [2 << 20, "7"]);
    }
  });

  test("a token that goes bad in mid-upload is refreshed at the provider", async () => {
    const result = await bob.evaluate(async () => {
      const first = await testing.accessToken({ refresh: false });
      let writes = 0;
      const store = testing.store({
        async token(request) {
          const token = await testing.accessToken(request);
          return token === first && writes > 0 ? `${token?.slice(0, -12)}AAAAAAAAAAAA` : token;
        },
        fetch(url, init) {
          writes += Number(String(url).endsWith("Chunks/Write"));
          return fetch(url, init);
        },
      });
      const { key } = await store.put("users/bob/refreshed.png", testing.file(5 << 20));
      const renewed = first !== await testing.accessToken({ refresh: false });
      return { renewed, size: (await (await store.get(key)).arrayBuffer()).byteLength };
    });
    assert.deepEqual(result, { renewed: true, size: 5 << 20 });
  });

  test("a signed upload URL enforces its size limit, by PUT and in chunks", async () => {
    const [small, large] = await bob.evaluate(() => Promise.all([
      testing.store().signedUrl("users/bob/small.png", { verbs: ["create"], maxSize: 1_000 }),
      testing.store().signedUrl("users/bob/large.png", { verbs: ["create"], maxSize: 2 << 20 }),
    ]));
    const results = await alice.evaluate(async ({ url, token }) => {
      const put = (bytes: number): Promise<Response> => fetch(url, { method: "PUT", body: testing.file(bytes) });
      const chunked = (bytes: number): Promise<string> =>
        testing.codeOf(testing.store({ token }).put("users/bob/large.png", testing.file(bytes), { ifNoneMatch: "*" }));
      return [(await put(1_001)).status, (await put(1_000)).ok, (await put(1)).ok, (await fetch(url)).status, await chunked(3 << 20), await chunked(2 << 20)];
    }, { url: small, token: new URL(large).searchParams.get("token") ?? "" });
    assert.deepEqual(results, [413, true, false, 403, "too-large", "ok"]);
  });

  test("an admin key creates, configures, lists and deletes a bucket", async () => {
    const steps = await bob.evaluate(async (token) => {
      const { codeOf } = testing;
      const [admin, anonymous] = [testing.store({ bucket: "notes", token }), testing.store({ bucket: "notes", token: undefined })];
      const { buckets } = admin;
      const names = async (): Promise<string> => (await buckets.list()).map(({ name }) => name).join();
      await buckets.create("notes", { publicRead: true, allow: [{ prefix: "in/", verbs: ["create"], anonymous: true, maxSize: "1Ki" }] });
      await anonymous.put("in/a", "hello");
      return {
        listed: await names(),
        again: await codeOf(buckets.create("notes")),
        publicRead: await codeOf(anonymous.get("in/a")),
        oversized: await codeOf(anonymous.put("in/b", testing.file(2_000))),
        misspelt: await codeOf(buckets.configure("notes", "public_reed = true")),
        privateRead: await buckets.configure("notes", "public_read = false").then(() => codeOf(anonymous.get("in/a"))),
        notEmpty: await codeOf(buckets.delete("notes")),
        left: await admin.delete("in/a").then(() => buckets.delete("notes")).then(names),
      };
    }, stack.node.read("admin.key").trim());
    assert.deepEqual(steps, {
      listed: "gallery,notes", again: "condition-failed", publicRead: "ok", oversized: "too-large", misspelt: "invalid",
      privateRead: "unauthenticated", notEmpty: "invalid", left: "gallery",
    });
  });

  test("after a delete and a change of user, a browser shows that user's remaining photos", async () => {
    await deletePhoto(alice, "large.jpg");
    await bob.getByRole("button", { name: "Sign out" }).click();
    await signIn(bob, "alice");
    assert.deepEqual(await photoNames(bob), ["dunes #1 ü.jpg", "hills.jpg"]);
  });

  test("a photo appears and disappears on another device without a reload", async () => {
    // The previous test has signed it in as Alice.
    const phone = bob;
    await addPhoto(phone, "live.jpg", 60);
    await loaded(card(alice, "live.jpg").locator("img"));
    await deletePhoto(alice, "live.jpg");
    await phone.locator("li", { hasText: "live.jpg" }).waitFor({ state: "detached" });
  });

  test("an invitation outlasts the sign-in, and reaches no server in a URL", async () => {
    const urls: string[] = [];
    const { invitation } = await alice.evaluate(() => testing.store().grants.invite("users/alice/", { role: "viewer" }));
    await button(bob, "Sign out").click();
    await bob.goto(`${stack.url}/#invitation=${invitation}`);
    bob.on("request", (request) => urls.push(request.url()));
    await signIn(bob, "bob");
    await button(bob, "Accept invitation").click();
    await bob.getByText("Viewer · from alice@example.com").waitFor();
    await loaded(card(bob, "dunes").locator("img"));
    assert.deepEqual([...urls, bob.url()].filter((url) => url.includes(invitation)), []);
  });

  test("the node's console asks for a token", async () => {
    await visitor.goto(stack.node.url);
    await visitor.getByRole("heading", { name: "Sign in to Holdfast" }).waitFor();
  });

  test("the development server does not serve the admin key, and no page contacts another host", async () => {
    const path = stack.node.path("admin.key");
    for (const url of [`/${relative(ROOT, path)}`, `/@fs${path}`]) {
      assert.equal(await alice.evaluate(async (address) => (await fetch(address)).status, url), 403);
    }
    assert.deepEqual([...hosts].filter(Boolean), ["127.0.0.1"]);
  });
});
