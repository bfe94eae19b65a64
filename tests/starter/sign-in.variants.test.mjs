// The starter's OpenID Connect sign-in beyond the first login: both kinds of token, renewal, and a change of user.

import assert from "node:assert/strict";
import { test } from "node:test";

import { launchChromium } from "../harness/browsers.mjs";
import { Scope } from "../harness/scope.mjs";
import { RESOLVE_SITES } from "../sites/sites.mjs";
import { App, outputOf } from "./app.mjs";
import { addPhoto, PHONE_PHOTO, signIn, untilThumbnail } from "./visitor.mjs";

const KINDS = [
  { token: "id_token", audience: "" },
  { token: "access_token", audience: "urn:holdfast:photos" },
];

for (const { token, audience } of KINDS) {
  test(`with an ${token}, a refused token is renewed, and an ended session returns to sign-in`, async (t) => {
    const scope = Scope.of(t);
    const app = await App.prepare(scope);
    app.configure({ audience });
    outputOf(await app.deploy());
    const page = await (await launchChromium(scope, [RESOLVE_SITES])).newPage();
    await page.goto(app.url);
    await signIn(page, "ann");
    await addPhoto(page);

    await spoilAndReload(page, [token]);
    await untilThumbnail(page, PHONE_PHOTO.name);

    await page.getByRole("button", { name: "Sign out" }).click();
    await signIn(page, "bob");
    await page.getByText("No photos yet").waitFor();

    await spoilAndReload(page, [token, "refresh_token"]);
    await page.getByRole("button", { name: "Sign in" }).waitFor();
    assert.match(await page.getByRole("alert").textContent(), /session has ended/);
    await page.goto(`${app.url}?code=old&state=unknown`);
    assert.match(await page.getByRole("alert").textContent(), /state/);
  });
}

test("a session without a refresh token ends during an upload, and the page says so once", async (t) => {
  const scope = Scope.of(t);
  const app = await App.prepare(scope);
  app.configure({ scope: "openid" });
  outputOf(await app.deploy());
  const page = await (await launchChromium(scope, [RESOLVE_SITES])).newPage();
  await page.goto(app.url);
  await signIn(page, "ann");
  await page.getByText("No photos yet").waitFor();

  await page.route("**/holdfast.v1.Objects/Put*", (route) => {
    const headers = route.request().headers();
    return route.continue({ headers: { ...headers, authorization: `${headers.authorization.slice(0, -8)}AAAAAAAA` } });
  });
  await page.locator("input[type=file]").setInputFiles(PHONE_PHOTO);
  await page.getByRole("button", { name: "Sign in" }).waitFor();
  assert.match(await page.getByRole("alert").textContent(), /session has ended.*upload has failed/);

  await page.reload();
  await page.getByRole("button", { name: "Sign in" }).waitFor();
  assert.equal(await page.getByRole("alert").count(), 0);
});

/** Changes the end of the stored tokens, so that the node or the provider refuses them, as after their expiry. */
async function spoilAndReload(page, tokens) {
  await page.evaluate((names) => {
    const key = Object.keys(sessionStorage).find((name) => name.startsWith("oidc.user:"));
    const user = JSON.parse(sessionStorage.getItem(key));
    for (const name of names) user[name] = `${user[name].slice(0, -8)}AAAAAAAA`;
    sessionStorage.setItem(key, JSON.stringify(user));
  }, tokens);
  await page.reload({ waitUntil: "commit" });
}
