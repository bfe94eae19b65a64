/** The page for visitors who are not signed in. */

import { useState } from "react";

import type { Auth } from "./auth/session";
import { errorText } from "./text";

export function SignIn({ auth, initialError }: { auth: Auth; initialError?: string }) {
  const [error, setError] = useState(initialError);
  const [name, setName] = useState("alice");

  return (
    <main className="sign-in">
      <form
        onSubmit={(event) => {
          event.preventDefault();
          auth.signIn(name).catch((failure) => setError(errorText(failure)));
        }}
      >
        <img src="/icon.svg" alt="" width={56} height={56} />
        <h1>{document.title}</h1>
        <p>Your photos, private and on every device.</p>
        {auth.asksForName && (
          <label>
            Any name works in development
            <input value={name} onChange={(event) => setName(event.target.value)} required />
          </label>
        )}
        <button type="submit" className="primary">Sign in</button>
        {error && <p role="alert">{error}</p>}
      </form>
    </main>
  );
}
