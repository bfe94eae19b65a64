/** Sign-in under any name, with the token endpoint of `holdfast-server --rules`. For development only. */

export const asksForName = true;

let token: string | undefined;

/** Each tab has its own user. */
export async function currentUser(): Promise<string | undefined> {
  return sessionStorage.getItem("user") ?? undefined;
}

export async function accessToken({ refresh }: { readonly refresh: boolean }): Promise<string | undefined> {
  const user = await currentUser();
  if (user !== undefined && (refresh || token === undefined)) {
    token = await fetchToken(user);
  }
  return token;
}

export async function signIn(name: string): Promise<void> {
  token = await fetchToken(name);
  sessionStorage.setItem("user", name);
}

export async function signOut(): Promise<void> {
  token = undefined;
  sessionStorage.removeItem("user");
}

async function fetchToken(user: string): Promise<string> {
  const body = JSON.stringify({ email: `${user}@example.com`, email_verified: true, teams: ["staff"] });
  const response = await fetch(`${import.meta.env.VITE_TOKEN_URL}?${new URLSearchParams({ user })}`, { method: "POST", body });
  if (!response.ok) {
    throw new Error(await response.text());
  }
  return response.text();
}
