/** Asks for a new sign-in while the session's requests and uploads wait. */

import { useState, useSyncExternalStore } from "react";
import { Button } from "../ui/controls.js";
import { Dialog } from "../ui/dialog.js";
import { ErrorNotice } from "../ui/states.js";
import type { Expired, Person } from "./person.js";
import { useSession } from "./session.js";

export function ExpiredDialog({ person }: { person: Person }) {
  const expired = useSyncExternalStore(person.subscribe, person.getSnapshot);
  return expired ? <Prompt person={person} expired={expired} /> : null;
}

function Prompt({ person, expired }: { person: Person; expired: Expired }) {
  const { signOut } = useSession();
  const [error, setError] = useState(expired.refreshError);
  // Escape closes a native dialog, but nothing works behind this one. A new key opens it again.
  const [escapes, setEscapes] = useState(0);
  const signIn = () => {
    setError(undefined);
    person.signInAgain().catch(setError);
  };
  return (
    <Dialog key={escapes} title="Your sign-in has expired" onClose={() => setEscapes(escapes + 1)}>
      <p>
        Sign in again as <strong>{person.name}</strong>, in a new window. Your uploads wait, and then continue. Signing out cancels them.
      </p>
      <ErrorNotice error={error} />
      <div className="row wrap">
        <Button tone="primary" onClick={signIn}>
          Sign in again
        </Button>
        <Button onClick={signOut}>Sign out</Button>
      </div>
    </Dialog>
  );
}
