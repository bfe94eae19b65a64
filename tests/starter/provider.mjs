// The real `oidc-provider`, set up as docs/production.md asks. Its login page takes any name without a password.

import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";
import { pathToFileURL } from "node:url";

const require = createRequire(new URL("../../client-wasm/gallery/package.json", import.meta.url));
const { default: Provider } = await import(pathToFileURL(require.resolve("oidc-provider")).href);

export const CLIENT_ID = "my-app";
const HOUR_S = 3600;
const LOGIN_PAGE = `<!doctype html><link rel="icon" href="data:,">
<form method="post"><input name="account" aria-label="Account"><button>Continue</button></form>`;

/** Starts a provider on a free loopback port, over http. Resolves to its URL. */
export async function startProvider(scope, { appUrl }) {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  scope.defer(() => server.close().closeAllConnections());
  const issuer = `http://127.0.0.1:${server.address().port}`;
  server.on("request", providerListener({ issuer, appUrl }));
  return issuer;
}

/** Access tokens are opaque, unless the app asks for an `audience`, as with Auth0. */
export function providerListener({ issuer, appUrl }) {
  const provider = new Provider(issuer, configuration(new URL(appUrl)));
  const serveProtocol = provider.callback();
  return (request, response) => {
    if (!request.url.startsWith("/interaction/")) return serveProtocol(request, response);
    return logIn(provider, request, response).catch((error) => response.writeHead(400).end(String(error)));
  };
}

function configuration(appUrl) {
  return {
    clients: [{
      client_id: CLIENT_ID,
      token_endpoint_auth_method: "none",
      grant_types: ["authorization_code", "refresh_token"],
      redirect_uris: [appUrl.href],
    }],
    jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
    cookies: { keys: [randomUUID()] },
    pkce: { required: () => true },
    clientBasedCORS: (_context, origin) => origin === appUrl.origin,
    findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub }) }),
    extraParams: ["audience"],
    ttl: Object.fromEntries(["AccessToken", "IdToken", "Interaction", "Grant", "RefreshToken", "Session"].map((name) => [name, HOUR_S])),
    // The built-in pages load a font from another host.
    renderError(context, error) {
      context.body = error;
    },
    features: {
      devInteractions: { enabled: false },
      rpInitiatedLogout: { enabled: false },
      resourceIndicators: {
        defaultResource: (context) => context.oidc.params.audience,
        useGrantedResource: () => true,
        getResourceServerInfo: (_context, audience) => ({ scope: "openid", audience, accessTokenFormat: "jwt" }),
      },
    },
  };
}

async function logIn(provider, request, response) {
  const { params, session } = await provider.interactionDetails(request, response);
  const accountId = new URLSearchParams(await text(request)).get("account");
  if (!accountId) {
    response.writeHead(200, { "content-type": "text/html" }).end(LOGIN_PAGE);
    return;
  }
  // The provider would ask to confirm the end of another account's session.
  if (session && session.accountId !== accountId) await endSession(provider, request, response);
  const grant = new provider.Grant({ accountId, clientId: CLIENT_ID });
  grant.addOIDCScope(params.scope);
  if (params.audience) grant.addResourceScope(params.audience, "openid");
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

async function endSession(provider, request, response) {
  const interaction = await provider.interactionDetails(request, response);
  await (await provider.Session.findByUid(interaction.session.uid)).destroy();
  interaction.session = undefined;
  await interaction.persist();
}
