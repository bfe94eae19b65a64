/** Shows its children once there is a session, and the sign-in form until then. */

import { QueryClientProvider } from "@tanstack/react-query";
import { type ReactNode, useCallback, useEffect, useRef, useState } from "react";
import { Button } from "../ui/controls.js";
import { codeOf } from "../ui/errors.js";
import { Failure, Loading } from "../ui/states.js";
import { ExpiredDialog } from "./expired-dialog.js";
import { Person, type SignedIn } from "./person.js";
import { leaveForProvider, returnFromProvider } from "./redirect.js";
import { type Credential, openSession, type Session, SessionContext } from "./session.js";
import { SignInForm } from "./sign-in-form.js";
import type { SignInIssuer } from "./sign-in-issuers.js";
import { savedAttempt, savedLocation, savedPerson, savedToken } from "./storage.js";

type State =
  | { kind: "connecting" }
  | { kind: "unreachable" | "signed-out"; error?: unknown }
  | { kind: "signed-in"; session: Session };

interface Props {
  /** Present if a provider has just redirected here. */
  providerResponse: URLSearchParams | undefined;
  children: ReactNode;
}

export function SessionGate({ providerResponse, children }: Props) {
  const [state, setState] = useState<State>({ kind: "connecting" });
  // The provider's session outlasts the console's, and would sign the same person in again without a question.
  const asksForAccount = useRef(false);
  const signOut = useCallback((error?: unknown) => {
    asksForAccount.current ||= error === undefined && savedPerson.read() !== undefined;
    for (const saved of [savedToken, savedPerson, savedAttempt, savedLocation]) saved.write(undefined);
    setState({ kind: "signed-out", error });
  }, []);
  const signIn = useCallback(
    async (credential: Credential) => {
      const show = (session: Session) => setState({ kind: "signed-in", session });
      const session = await openSession(credential, { onEnd: signOut, onRoleChanged: show });
      if (typeof credential === "string") savedToken.write(credential);
      show(session);
    },
    [signOut],
  );
  const connect = useCallback(async () => {
    setState({ kind: "connecting" });
    let credential: Credential;
    try {
      credential = await savedCredential();
      await signIn(credential);
    } catch (error) {
      if (codeOf(error) === "unauthenticated") signOut(credential && error);
      else setState({ kind: "unreachable", error });
    }
  }, [signIn, signOut]);
  useEffect(() => {
    const arrival = providerResponse ? returnFromProvider(providerResponse).then(savePerson) : Promise.resolve();
    arrival.then(connect, signOut);
  }, [providerResponse, connect, signOut]);
  const onIssuer = (issuer: SignInIssuer) => leaveForProvider(issuer, { asksForAccount: asksForAccount.current }).catch(signOut);

  if (state.kind === "signed-in") {
    const { session } = state;
    return (
      <SessionContext value={session}>
        <QueryClientProvider client={session.queries}>{children}</QueryClientProvider>
        {session.person && <ExpiredDialog person={session.person} />}
      </SessionContext>
    );
  }
  return (
    <main className="gate">
      {state.kind === "connecting" && <Loading label="Connecting…" />}
      {state.kind === "unreachable" && (
        <Failure title="Cannot reach the cluster" error={state.error} onRetry={connect}>
          {/* A node that cannot fetch the provider's keys still accepts an access key. */}
          {savedPerson.read() !== undefined && <Button onClick={() => signOut()}>Sign in another way</Button>}
        </Failure>
      )}
      {state.kind === "signed-out" && <SignInForm error={state.error} onToken={(token) => signIn(token).catch(signOut)} onIssuer={onIssuer} />}
    </main>
  );
}

function savePerson(signedIn: SignedIn): void {
  savedPerson.write(JSON.stringify(signedIn));
}

async function savedCredential(): Promise<Credential> {
  const person = savedPerson.read();
  return person === undefined ? savedToken.read() : Person.open(JSON.parse(person));
}
