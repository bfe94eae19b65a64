/** Shows its children once there is a session, and the sign-in form until then. */

import { QueryClientProvider } from "@tanstack/react-query";
import { type ReactNode, useCallback, useEffect, useState } from "react";
import { Button, Field, Form } from "../ui/controls.js";
import { codeOf } from "../ui/errors.js";
import { ErrorNotice, Failure, Loading } from "../ui/states.js";
import { openSession, type Session, SessionContext } from "./session.js";
import { savedLocation, savedToken } from "./storage.js";

type State =
  | { kind: "connecting" }
  | { kind: "unreachable" | "signed-out"; error?: unknown }
  | { kind: "signed-in"; session: Session };

export function SessionGate({ children }: { children: ReactNode }) {
  const [state, setState] = useState<State>({ kind: "connecting" });
  const signOut = useCallback((error?: unknown) => {
    savedToken.write(undefined);
    savedLocation.write(undefined);
    setState({ kind: "signed-out", error });
  }, []);
  const signIn = useCallback(
    async (token?: string) => {
      const session = await openSession(token, signOut);
      savedToken.write(token);
      setState({ kind: "signed-in", session });
    },
    [signOut],
  );
  const connect = useCallback(() => {
    const token = savedToken.read();
    setState({ kind: "connecting" });
    signIn(token).catch((error: unknown) => {
      if (codeOf(error) === "unauthenticated") signOut(token && error);
      else setState({ kind: "unreachable", error });
    });
  }, [signIn, signOut]);
  useEffect(connect, [connect]);

  if (state.kind === "signed-in") {
    return (
      <SessionContext value={state.session}>
        <QueryClientProvider client={state.session.queries}>{children}</QueryClientProvider>
      </SessionContext>
    );
  }
  return (
    <main className="gate">
      {state.kind === "connecting" && <Loading label="Connecting…" />}
      {state.kind === "unreachable" && (
        <Failure title="Cannot reach the cluster" error={state.error} onRetry={connect} />
      )}
      {state.kind === "signed-out" && <SignIn error={state.error} onToken={(token) => signIn(token).catch(signOut)} />}
    </main>
  );
}

function SignIn({ error, onToken }: { error: unknown; onToken(token: string): Promise<void> }) {
  const [token, setToken] = useState("");
  const [busy, setBusy] = useState(false);
  const submit = async () => {
    setBusy(true);
    await onToken(token.trim().replace(/^Bearer\s+/i, ""));
    setBusy(false);
  };
  return (
    <Form className="card stack" onSubmit={submit}>
      <img src="_console/icon.svg" alt="" width={40} height={40} />
      <h1>Sign in to Holdfast</h1>
      <p className="muted">
        Use an admin, monitor or data key, or a user's JWT. The first admin key is in <code>admin.key</code>, written by{" "}
        <code>holdfast init</code>.
      </p>
      <Field
        label="Access key or JWT"
        type="password"
        required
        autoFocus
        value={token}
        onValue={setToken}
        hint="Stored only in this tab's session."
      />
      <ErrorNotice error={error} />
      <Button type="submit" tone="primary" busy={busy}>
        Sign in
      </Button>
    </Form>
  );
}
