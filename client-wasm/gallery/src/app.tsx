/** The sign-in page, and then that user's gallery. */

import { useCallback, useEffect, useRef, useState } from "react";

import type { Auth } from "./auth/auth.js";
import { Problem, useAction } from "./controls.js";
import { Gallery } from "./gallery.js";
import { type Library, openLibrary } from "./library.js";

export function App({ auth }: { auth: Auth }) {
  const [library, setLibrary] = useState<Library | "signed-out">();
  const [name, setName] = useState("alice");
  const { run, isBusy, error } = useAction();
  const enter = useCallback(async () => {
    const user = await auth.currentUser();
    setLibrary(user === undefined ? "signed-out" : openLibrary(user, auth));
  }, [auth]);

  // Strict mode runs effects twice, but a provider's code can be redeemed only once.
  const hasStarted = useRef(false);
  useEffect(() => {
    if (!hasStarted.current) run(enter);
    hasStarted.current = true;
  }, [run, enter]);

  if (typeof library === "object") {
    const signOut = () => run(async () => {
      setLibrary("signed-out");
      await library.store.close();
      await auth.signOut();
    });
    return <Gallery library={library} onSignOut={signOut} />;
  }
  if (library === undefined && !error) return null;
  return (
    <main>
      <form
        className="panel"
        onSubmit={(event) => {
          event.preventDefault();
          run(() => auth.signIn(name.trim()).then(enter));
        }}
      >
        <h1>Holdfast <span>Gallery</span></h1>
        <h2>Your photos, private until you share them</h2>
        <p>This page talks directly to the object store. There is no backend.</p>
        <div className="row">
          {auth.asksForName && <input aria-label="User name" required value={name} onChange={({ target }) => setName(target.value)} />}
          <button type="submit" className="primary" disabled={isBusy}>Sign in</button>
        </div>
        {auth.asksForName && <small>Any name works here. Try another one in a second tab.</small>}
        <Problem error={error} />
      </form>
    </main>
  );
}
