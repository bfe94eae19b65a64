// The claims that each hosted provider documents for its tokens, and a model of what the recipe in docs/sign-in.md adds to them.
// A user is `{ sub, email, isVerified }`. `before` is a token without a usable address, `missing` the claim that it lacks, and
// `after` a token with the recipe, whose `code` is the snippet that the reader gives to the provider.

import assert from "node:assert/strict";
import { runInNewContext } from "node:vm";

const SUPABASE = {
  heading: "Supabase",
  languages: ["sh", "sql", "toml"],
  missing: "email_verified",
  before: ({ sub, email }) => ({
    iss: "https://REF.supabase.co/auth/v1",
    aud: "authenticated",
    sub,
    email,
    phone: "",
    role: "authenticated",
    is_anonymous: false,
    app_metadata: { provider: "email", providers: ["email"] },
    // Users can edit this, so even an unverified one may say so.
    user_metadata: { email, email_verified: true },
  }),
  // supabase-hook.installs.test.mjs runs the function itself.
  after: (user) => ({ ...SUPABASE.before(user), email_verified: user.isVerified }),
};

const FIREBASE = {
  heading: "Firebase",
  languages: ["sh", "toml"],
  missing: "email",
  before: ({ sub }) => ({
    iss: "https://securetoken.google.com/PROJECT",
    aud: "PROJECT",
    sub,
    user_id: sub,
    phone_number: "+15555550100",
    firebase: { identities: { phone: ["+15555550100"] }, sign_in_provider: "phone" },
  }),
  after: (user) => ({
    ...FIREBASE.before(user),
    email: user.email,
    email_verified: user.isVerified,
    firebase: { identities: { email: [user.email] }, sign_in_provider: "password" },
  }),
};

const AUTH0 = {
  heading: "Auth0",
  languages: ["sh", "js", "toml"],
  missing: "https://app.example.com/email",
  before: ({ sub }) => ({
    iss: "https://TENANT.auth0.com/",
    aud: ["API_IDENTIFIER", "https://TENANT.auth0.com/userinfo"],
    sub,
    azp: "spa",
    scope: "openid profile email",
  }),
  async after(user, code) {
    const claims = AUTH0.before(user);
    const exports = {};
    runInNewContext(code, { exports });
    const event = { user: { email: user.email, email_verified: user.isVerified, user_metadata: { email_verified: true } } };
    const setCustomClaim = (name, value) => Object.assign(claims, { [name]: value });
    await exports.onExecutePostLogin(event, { accessToken: { setCustomClaim } });
    return claims;
  },
};

const CLERK = {
  heading: "Clerk",
  languages: ["sh", "json", "toml"],
  missing: "email",
  // A reader has added only `aud`, without which nodes refuse the token.
  before: ({ sub }) => ({ iss: "https://APP.clerk.accounts.dev", aud: "holdfast", sub, azp: "https://app.example.com", sid: "sess_1", v: 2 }),
  after(user, code) {
    const shortcodes = { "{{user.primary_email_address}}": user.email, "{{user.email_verified}}": user.isVerified };
    const added = Object.entries(JSON.parse(code)).map(([name, value]) => [name, shortcodes[value] ?? value]);
    return { ...CLERK.before(user), aud: undefined, ...Object.fromEntries(added) };
  },
};

const ENTRA = {
  heading: "Entra ID",
  languages: ["sh", "json", "toml"],
  missing: "email",
  before: ({ sub, email }) => ({
    iss: "https://login.microsoftonline.com/TENANT/v2.0",
    aud: "API_CLIENT_ID",
    sub,
    tid: "TENANT",
    preferred_username: email,
    scp: "files",
    ver: "2.0",
  }),
  after(user, code) {
    const { api, optionalClaims } = JSON.parse(code);
    assert.equal(api.requestedAccessTokenVersion, 2);
    const available = { email: user.email, xms_edov: user.isVerified };
    const added = optionalClaims.accessToken.map(({ name }) => [name, available[name]]);
    return { ...ENTRA.before(user), ...Object.fromEntries(added) };
  },
};

const COGNITO = {
  heading: "Cognito",
  languages: ["sh", "toml"],
  missing: "email_verified",
  // The app client may not read `email_verified`.
  before: ({ sub, email }) => ({
    iss: "https://cognito-idp.REGION.amazonaws.com/POOL",
    aud: "APP_CLIENT_ID",
    sub,
    email,
    token_use: "id",
    "cognito:username": sub,
  }),
  // A federated user's claim can be a string.
  after: (user) => ({ ...COGNITO.before(user), email_verified: String(user.isVerified) }),
};

export const SHAPES = [SUPABASE, FIREBASE, AUTH0, CLERK, ENTRA, COGNITO];
