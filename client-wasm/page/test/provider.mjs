// A real OpenID provider on loopback, and a secured node whose console signs in there.

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { consoleUrl, initSecrets, startNode } from "./nodes.mjs";

/** @import { IncomingMessage, ServerResponse } from "node:http" */
/** @import { TestContext } from "node:test" */

export const HOUR_S = 3_600;
/** @type {Record<string, { name: string, groups: string[] }>} */
const ACCOUNTS = {
  olga: { name: "Olga Operator", groups: ["staff", "ops"] },
  sam: { name: "Sam Support", groups: ["support"] },
  dev: { name: "Dev <b>Ops</b>", groups: ["devops"] },
};
const LOGIN_PAGE = `<!doctype html><title>Provider</title><link rel="icon" href="data:,"><form method="post">
${[...Object.keys(ACCOUNTS), "nobody"].map((name) => `<button name="account" value="${name}">${name}</button>`).join("")}</form>`;

/** The node has the issuer `staff`, whose group `ops` administers and whose group `support` monitors.
 * @param {TestContext} t @param {string} base The console's path. */
export async function startWithProvider(t, base = "/") {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag, "--log=debug"]);
  const url = await consoleUrl(t, node.url, base);
  const provider = await startProvider(t, url);
  const admin = new Admin({ endpoints: node.url, token });
  const staff = { name: "staff", url: provider.url, audience: "console", console: true, admin: ["groups=ops"], monitor: ["groups=support"] };
  await admin.setIssuer(staff);
  const store = new Store({ endpoints: node.url, bucket: "photos", token });
  await store.put("trips/a.txt", "a");
  return { node, url, provider, admin, staff, store, token };
}

/** Has the public client `console`, and the client `backend` with a secret. @param {TestContext} t @param {string} redirectUri */
export async function startProvider(t, redirectUri) {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const stop = () => server.close().closeAllConnections();
  t.after(stop);
  const url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
  /** Tests may change the lifetime of the next ID tokens. `grants` lists the grant types that have succeeded. */
  const state = { url, stop, idTokenS: HOUR_S, grants: /** @type {unknown[]} */ ([]), isRefreshRefused: false };
  const client = { grant_types: ["authorization_code", "refresh_token"], redirect_uris: [redirectUri] };
  const provider = new Provider(url, {
    clients: [
      { ...client, client_id: "console", token_endpoint_auth_method: "none" },
      { ...client, client_id: "backend", client_secret: randomUUID() },
    ],
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    cookies: { keys: [randomUUID()] },
    pkce: { required: () => true },
    clientBasedCORS: (_context, origin) => origin === new URL(redirectUri).origin,
    claims: { openid: ["sub", "serial"], profile: ["name", "groups"], email: ["email"] },
    // Puts the scopes' claims into the ID token, as most providers do.
    conformIdTokenClaims: false,
    findAccount(context, sub) {
      if (state.isRefreshRefused && context.oidc.params?.grant_type === "refresh_token") return undefined;
      // Without the serial, two ID tokens of the same second would be identical.
      return { accountId: sub, claims: () => ({ sub, serial: randomUUID(), ...ACCOUNTS[sub] }) };
    },
    ttl: { IdToken: () => state.idTokenS, AccessToken: HOUR_S, Interaction: HOUR_S, Grant: HOUR_S, RefreshToken: HOUR_S, Session: HOUR_S },
    // The built-in pages load a font from another host.
    renderError(context, error) {
      context.body = error;
    },
    features: { devInteractions: { enabled: false }, rpInitiatedLogout: { enabled: false } },
  });
  provider.on("grant.success", (context) => state.grants.push(context.oidc.params?.grant_type));
  const serveProtocol = provider.callback();
  server.on("request", (request, response) => {
    // As at some large providers, a popup loses the link to its opener.
    response.setHeader("cross-origin-opener-policy", "same-origin");
    if (request.url?.startsWith("/interaction/")) interact(provider, request, response).catch(() => response.writeHead(400).end());
    else void serveProtocol(request, response);
  });
  return state;
}

/** Asks for the account, and consents to everything. @param {Provider} provider @param {IncomingMessage} request @param {ServerResponse} response */
async function interact(provider, request, response) {
  const { params, prompt, session } = await provider.interactionDetails(request, response);
  const accountId = prompt.name === "consent" ? session?.accountId : new URLSearchParams(await text(request)).get("account");
  if (!accountId) return void response.writeHead(200, { "content-type": "text/html" }).end(LOGIN_PAGE);
  if (!(accountId in ACCOUNTS)) {
    return provider.interactionFinished(request, response, { error: "access_denied", error_description: "this account is <i>locked</i>" });
  }
  const grant = new provider.Grant({ accountId, clientId: String(params.client_id) });
  grant.addOIDCScope(String(params.scope));
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}
