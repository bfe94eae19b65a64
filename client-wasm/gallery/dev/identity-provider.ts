/** An OpenID provider for local use only: it has two accounts without passwords, and keeps everything in memory. */

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { text } from "node:stream/consumers";

import Provider, { type Configuration } from "oidc-provider";

/** The `aud` of its access tokens. */
export const AUDIENCE = "urn:holdfast:gallery";
const ACCOUNTS = ["alice", "bob"];
const DAY_S = 86_400;

const LOGIN_PAGE = `<!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><title>Sign in</title>
<link rel="icon" href="data:,"><style>${readFileSync(new URL("../src/style.css", import.meta.url), "utf8")}</style>
<form method="post" class="panel"><h2>Local identity provider</h2><p>Choose a demo account.</p>
${ACCOUNTS.map((name) => `<button class="primary" name="account" value="${name}">Continue as ${name}</button>`).join(" ")}</form>`;

/** Serves the provider at `issuer`, for the app at the origin `appUrl`. */
export function identityProvider(issuer: string, appUrl: string): RequestListener {
  const provider = new Provider(issuer, configuration(appUrl));
  const serveProtocol = provider.callback();
  return (request, response) => {
    if (request.url?.startsWith("/interaction/")) {
      login(provider, request, response).catch(() => response.writeHead(400).end("This sign-in has expired. Start again in the gallery."));
    } else {
      void serveProtocol(request, response);
    }
  };
}

function configuration(appUrl: string): Configuration {
  return {
    clients: [{
      client_id: "gallery",
      token_endpoint_auth_method: "none",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: [`${appUrl}/`],
    }],
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    cookies: { keys: [randomUUID()] },
    pkce: { required: () => true },
    clientBasedCORS: (_context, origin) => origin === appUrl,
    findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
    extraTokenClaims: (_context, token) =>
      "accountId" in token ? { email: `${token.accountId}@example.com`, email_verified: true, teams: ["staff"] } : undefined,
    issueRefreshToken: () => true,
    // Two tabs can then stay signed in as different users.
    expiresWithSession: () => false,
    ttl: { AccessToken: 300, IdToken: 300, Interaction: 600, Grant: DAY_S, RefreshToken: DAY_S, Session: DAY_S },
    // The built-in error, login and logout pages load a font from another host.
    renderError(context, error) {
      context.body = error;
    },
    features: {
      devInteractions: { enabled: false },
      rpInitiatedLogout: { enabled: false },
      resourceIndicators: {
        defaultResource: () => AUDIENCE,
        useGrantedResource: () => true,
        getResourceServerInfo: () => ({ scope: "photos", audience: AUDIENCE, accessTokenFormat: "jwt" }),
      },
    },
  };
}

async function login(provider: Provider, request: IncomingMessage, response: ServerResponse): Promise<void> {
  await provider.interactionDetails(request, response);
  const accountId = new URLSearchParams(await text(request)).get("account") ?? "";
  if (!ACCOUNTS.includes(accountId)) {
    response.writeHead(200, { "content-type": "text/html; charset=utf-8" }).end(LOGIN_PAGE);
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: "gallery" });
  grant.addOIDCScope("openid");
  grant.addResourceScope(AUDIENCE, "photos");
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}
