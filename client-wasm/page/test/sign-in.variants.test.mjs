// Single sign-on beyond the gate's path: roles, failures, renewals, and the issuer's form.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { openTab } from "./browser.mjs";
import { REMOTE } from "./harness.mjs";
import { until } from "./nodes.mjs";
import { HOUR_S, startProvider, startWithProvider } from "./provider.mjs";

/** @typedef {Awaited<ReturnType<typeof openTab>>} Tab */

/** @param {Tab} tab @param {string} account */
async function signInAs(tab, account, issuer = "staff") {
  await tab.click(`Sign in with ${issuer}`);
  await tab.click(account);
}

/** @param {Tab} tab */
async function signOut(tab) {
  await tab.click("Sign out");
  await tab.sees("Sign in to Holdfast");
}

/** Moves only the page's calendar, so that the console takes its token for expired. @param {Tab} tab */
function skipAnHour({ page }) {
  return page.evaluate(`{ const now = Date.now; Date.now = () => now() + ${1_000 * HOUR_S}; }`).then(() => undefined);
}

/** @param {Tab} tab */
async function openPopup(tab) {
  const [popup] = await Promise.all([tab.page.context().waitForEvent("page"), tab.click("Sign in again")]);
  return popup;
}

test("roles come from the claims of one issuer", async (t) => {
  const { url, admin, staff, store } = await startWithProvider(t);
  await store.buckets.configure("photos", { allow: [{ issuer: "staff", prefix: "trips/", verbs: ["list", "read"] }] });
  await admin.setIssuer({ name: "partners", url: (await startProvider(t, url)).url, audience: "console", console: true });
  const tab = await openTab(t);
  const { page } = tab;
  const views = () => page.getByRole("navigation", { name: "Main" }).getByRole("link").allInnerTexts();

  await tab.step("the group devops is not ops: its member is a user under the rules", async () => {
    await page.goto(`${url}#/files/photos?prefix=trips/`);
    await signInAs(tab, "dev");
    await tab.file("a.txt").waitFor();
    await tab.sees("Dev <b>Ops</b>");
    assert.deepEqual(await views(), ["Files", "Links", "Grants"]);
    await tab.click("photos", "link");
    await tab.sees("Access denied");
    await signOut(tab);
  });

  await tab.step("after signing out the provider asks again, and the group support monitors", async () => {
    await signInAs(tab, "sam");
    await tab.sees("Sam Support");
    assert.deepEqual(await views(), ["Cluster"]);
    await signOut(tab);
  });

  await tab.step("another issuer's ops does not administer", async () => {
    await page.context().clearCookies();
    await signInAs(tab, "olga", "partners");
    await tab.sees("Data access");
    await signOut(tab);
  });

  await tab.step("an administrator stays after a reload, and loses the role with its setting", async () => {
    await page.context().clearCookies();
    await signInAs(tab, "olga");
    await tab.click("Keys", "link");
    await page.reload();
    await tab.sees("No access keys yet");
    await admin.setIssuer({ ...staff, admin: [] });
    await tab.click("Issuers", "link");
    await tab.sees("Data access");
    assert.deepEqual(await views(), ["Files", "Links", "Grants"]);
  });

  await tab.step("a long name stays on one line of the sidebar", async () => {
    const name = page.locator(".account strong");
    const before = await name.boundingBox();
    await name.evaluate((element) => element.replaceChildren("olga.operator@subsidiary.example.com"));
    assert.equal((await name.boundingBox())?.height, before?.height);
  });
});

test("a sign-in that fails ends on the sign-in page, with the reason", async (t) => {
  const { url, provider, admin, staff, token } = await startWithProvider(t);
  const tab = await openTab(t);
  const { page } = tab;
  const start = `${url}#/keys`;
  /** @param {RegExp} reason */
  const seesFailure = async (reason, address = start) => {
    await page.getByRole("alert").filter({ hasText: reason }).waitFor();
    await tab.field("Access key or JWT").waitFor();
    assert.equal(page.url(), address);
    assert.equal(await page.evaluate(() => sessionStorage.length), 0);
  };
  /** Begins a sign-in, and returns its state. */
  const begin = async () => {
    const [request] = await Promise.all([page.waitForRequest(`${provider.url}/auth?*`), tab.click("Sign in with staff")]);
    await tab.sees("olga");
    return new URL(request.url()).searchParams.get("state");
  };

  await tab.step("a response that nobody asked for, or with a wrong state or sender", async () => {
    await page.goto(`${url}?code=a&state=b`);
    await seesFailure(/wrong state/, url);
    await page.goto(start);
    await begin();
    await page.goto(`${url}?code=a&state=b`);
    await seesFailure(/wrong state/);
    await page.goto(`${url}?code=a&state=${await begin()}&iss=https://other.invalid`);
    await seesFailure(/is from https:\/\/other.invalid/);
    await page.goto(`${url}?code=a&state=${await begin()}`);
    await seesFailure(/refused the sign-in.*invalid_grant/);
  });

  await tab.step("a provider that refuses", async () => {
    await signInAs(tab, "nobody");
    await seesFailure(/this account is <i>locked<\/i> \(access_denied\)/);
    await tab.review("sign-in-refused");
  });

  await tab.step("a provider that wants a client secret", async () => {
    await admin.setIssuer({ ...staff, audience: "backend" });
    await page.reload();
    await signInAs(tab, "olga");
    await seesFailure(/public client.*without a client secret/);
  });

  await tab.step("a token that the node refuses", async () => {
    await admin.setIssuer(staff);
    await page.context().clearCookies();
    await page.reload();
    await begin();
    await admin.setIssuer({ ...staff, audience: "renamed" });
    await tab.click("olga");
    await seesFailure(/request id/);
  });

  await tab.step("without https or localhost, the page explains PKCE", async () => {
    await page.goto(url.replace("127.0.0.1", REMOTE));
    await tab.sees(/PKCE.*https or on localhost/);
    assert(await page.getByRole("button", { name: "Sign in with staff" }).isDisabled());
    await tab.review("sign-in-insecure");
  });

  await tab.step("unavailable settings are named, and can be checked again", async () => {
    await page.route("**/_console/sign-in.json", (route) => route.fulfill({ status: 503 }), { times: 1 });
    await page.goto(start);
    await tab.sees("access settings are unavailable");
    await tab.click("Check again");
    await tab.sees("Sign in with staff");
  });

  await tab.step("a key works while the provider is down", async () => {
    provider.stop();
    await tab.click("Sign in with staff");
    await seesFailure(/Cannot read the OpenID configuration of http:/);
    await tab.signIn(token);
    await tab.sees("Administrator");
  });
});

test("a refresh token renews the sign-in without a question", async (t) => {
  const { url, provider, admin, staff } = await startWithProvider(t);
  await admin.setIssuer({ ...staff, consoleScopes: "openid profile offline_access" });
  const tab = await openTab(t);
  const { page } = tab;

  await tab.step("all requests share one refresh, and the rotated token survives a reload", async () => {
    await page.goto(`${url}#/keys`);
    await signInAs(tab, "olga");
    await tab.sees("No access keys yet");
    await skipAnHour(tab);
    await page.evaluate("location.hash = '#/files/photos?prefix=trips/'");
    await tab.file("a.txt").waitFor();
    assert.deepEqual(provider.grants, ["authorization_code", "refresh_token"]);
    await page.reload();
    await tab.file("a.txt").waitFor();
    await skipAnHour(tab);
    await skipAnHour(tab);
    await tab.click("Keys", "link");
    await tab.sees("No access keys yet");
    assert.deepEqual(provider.grants, ["authorization_code", "refresh_token", "refresh_token"]);
  });

  await tab.step("a refused refresh token leads to the popup", async () => {
    provider.isRefreshRefused = true;
    await skipAnHour(tab);
    await tab.click("Issuers", "link");
    await tab.sees(/did not renew the sign-in.*invalid_grant/);
    await tab.confirm("Sign in again");
    await tab.sees("groups=ops");
  });
});

test("without a refresh token, uploads wait for the same person", async (t) => {
  const { url, provider, admin, store } = await startWithProvider(t);
  const tab = await openTab(t);
  const { page } = tab;
  await page.clock.install();
  const film = randomBytes(3 << 20);
  let isFilmHeld = true;
  let chunks = 0;

  await tab.step("a token expires at the node during an upload, while the browser's clock stands still", async () => {
    await page.goto(`${url}#/files/photos?prefix=trips/`);
    await signInAs(tab, "olga");
    await tab.file("a.txt").waitFor();
    await page.route("**/holdfast.v1.Chunks/Write", async (route) => {
      chunks += 1;
      await until(() => !isFilmHeld);
      await route.continue();
    });
    await tab.field("Files to upload").setInputFiles({ name: "film", mimeType: "video/webm", buffer: film });
    await until(() => chunks > 0);
    // The short token comes from a renewal, so that it cannot expire before the upload has begun.
    provider.idTokenS = 3;
    await page.clock.setFixedTime(Date.now() + 1_000 * HOUR_S);
    await tab.file("a.txt").click();
    await tab.confirm("Sign in again");
    const expiredUnixMs = Date.now() + 1_000 * (provider.idTokenS + 1);
    provider.idTokenS = HOUR_S;
    await until(() => Date.now() > expiredUnixMs);
    isFilmHeld = false;
    await tab.sees("Your sign-in has expired");
    assert(!(await store.head("trips/film")));
  });

  await tab.step("the question outlasts Escape, a blocked or closed popup, and the package's wait for a token", async () => {
    const notes = Array.from({ length: 40 }, (_, at) => ({ name: `note-${at}`, mimeType: "text/plain", buffer: Buffer.from("x") }));
    await page.getByLabel("Files to upload").setInputFiles(notes);
    await tab.press("Escape", "Escape");
    await page.evaluate("{ const { open } = window; window.open = () => { window.open = open; return null; }; }");
    await tab.click("Sign in again");
    await tab.sees("blocked the sign-in window");
    await page.context().clearCookies();
    const popup = await openPopup(tab);
    await popup.getByText("olga").waitFor();
    await popup.close();
    const row = page.locator(".uploads li", { hasText: "trips/film" });
    await until(async () => {
      await page.clock.fastForward(60_000);
      return (await row.innerText()).includes("Queued");
    });
  });

  await tab.step("another account is refused, and the same one finishes every upload", async () => {
    await (await openPopup(tab)).getByText("sam").click();
    await tab.sees("That is another account");
    assert(!(await store.head("trips/film")));
    const popup = await openPopup(tab);
    await Promise.all([popup.waitForEvent("close"), popup.getByText("olga").click()]);
    await tab.sees("41 of 41 files uploaded");
    assert(film.equals(new Uint8Array(await (await store.get("trips/film")).arrayBuffer())));
    await tab.sees("0 folders, 42 files");
    await tab.sees(/^Live$/);
  });

  await tab.step("a deleted issuer ends the session", async () => {
    await admin.deleteIssuer("staff");
    await tab.click("Sign in again");
    await tab.sees("expired or was revoked");
  });
});

test("the issuer's form has every setting", async (t) => {
  const { url, provider, admin, staff, token } = await startWithProvider(t);
  const full = { ...staff, moreAudiences: ["web", "phone"], consoleScopes: "openid groups", admin: ["groups=ops", "title=Head, of IT"] };
  await admin.setIssuer(full);
  const [before] = await admin.listIssuers();
  const tab = await openTab(t);
  const { page } = tab;

  await tab.step("an edit keeps the other settings", async () => {
    await page.goto(`${url}#/issuers`);
    await tab.signIn(token);
    await page.getByRole("row", { name: /console, web, phone.*Sign-in openid groups.*groups=ops or title=Head, of IT.*groups=support/ }).waitFor();
    await tab.review("issuers-with-roles");
    await tab.click("Change staff");
    assert.equal(await tab.field("Redirect URI").inputValue(), url);
    await tab.field("Monitors").fill(" groups=support\n\ngroups=sales ");
    await tab.review("issuer-with-roles", 1_250);
    await tab.confirm("Save issuer");
    assert.deepEqual(await admin.listIssuers(), [{ ...before, monitor: ["groups=support", "groups=sales"] }]);
  });

  await tab.step("an edit does not overwrite a newer one", async () => {
    await tab.click("Change staff");
    await admin.setIssuer(full);
    await tab.click("Save issuer");
    await tab.sees("changed elsewhere");
    await tab.confirm("Cancel");
    assert.deepEqual(await admin.listIssuers(), [before]);
  });

  await tab.step("a new issuer's mistakes are named", async () => {
    await tab.click("New issuer");
    await tab.field("URL").fill(provider.url);
    await tab.field("Audience").fill("tools");
    await tab.field("Administrators").fill("groups=ops");
    await tab.click("Save issuer");
    await page.getByRole("alert").filter({ hasText: /default/ }).waitFor();
    await tab.field("Name").fill("tools");
    await tab.field("Administrators").fill("groups");
    await tab.click("Save issuer");
    await page.getByRole("alert").filter({ hasText: /groups=ops/ }).waitFor();
    await tab.field("Administrators").fill("groups=ops");
    await tab.field("Offer on the console's sign-in page").check();
    await tab.confirm("Save issuer");
    await signOut(tab);
    await tab.sees("Sign in with tools");
  });
});
