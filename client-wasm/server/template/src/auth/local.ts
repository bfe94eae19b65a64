/** Sign-in for `npm run dev`: the local store gives out a token for any name. A production build leaves this file out. */

import type { Auth, Session } from "./session";

/** `npm run deploy` refuses a build that contains this name. */
const USER_KEY = "holdfast-development-user";

export const auth: Auth = {
  asksForName: true,

  async restore() {
    const name = sessionStorage.getItem(USER_KEY);
    return name === null ? undefined : sessionOf(name);
  },

  async signIn(name) {
    // A refused name is reported on the form.
    await fetchToken(name);
    sessionStorage.setItem(USER_KEY, name);
    location.reload();
  },

  async signOut() {
    sessionStorage.removeItem(USER_KEY);
  },
};

function sessionOf(name: string): Session {
  let cached: string | undefined;
  return {
    id: name,
    name,
    async token({ refresh }) {
      if (refresh || cached === undefined) cached = await fetchToken(name);
      return cached;
    },
  };
}

async function fetchToken(name: string): Promise<string> {
  const origin = import.meta.env.VITE_TOKEN_ORIGIN;
  if (!origin) throw new Error("There is no local store. Start the app with `npm run dev`.");
  const response = await fetch(`${origin}/token?user=${encodeURIComponent(name)}`, { method: "POST" });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return text;
}
