/** The sign-in page, and then that user's drive. */

import { useCallback, useEffect, useRef, useState } from "react";

import type { Auth } from "./auth/auth.js";
import { Problem } from "./controls.js";
import { Drive } from "./drive.js";
import { type Library, openLibrary } from "./library.js";
import { useAction } from "./use-async.js";

export function App({ auth }: { auth: Auth }) {
  const [library, setLibrary] = useState<Library | "signed-out">();
  const [name, setName] = useState("alice");
  const { run, submit, isBusy, error } = useAction();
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
      if (!location.hash.startsWith("#invitation=")) location.hash = "";
      await library.store.close();
      await auth.signOut();
    });
    return <Drive library={library} onSignOut={signOut} />;
  }
  if (library === undefined && !error) return null;
  return (
    <main>
      <form className="panel" onSubmit={submit(() => auth.signIn(name.trim()).then(enter))}>
        <h1>Holdfast <span>Drive</span></h1>
        <h2>Your files, private until you share them</h2>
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
