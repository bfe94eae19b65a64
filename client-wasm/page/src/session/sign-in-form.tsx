/** The sign-in page: a button for each issuer that offers single sign-on, and the field for a key. */

import { LogIn } from "lucide-react";
import { useCallback, useEffect, useState } from "react";
import { Button, Field, Form } from "../ui/controls.js";
import { messageOf } from "../ui/errors.js";
import { ErrorNotice, Notice } from "../ui/states.js";
import { fetchSignInIssuers, type SignInIssuer } from "./sign-in-issuers.js";

interface Props {
  error: unknown;
  onToken(token: string): Promise<void>;
  onIssuer(issuer: SignInIssuer): Promise<void>;
}

export function SignInForm({ error, onToken, onIssuer }: Props) {
  const [token, setToken] = useState("");
  const [busy, setBusy] = useState(false);
  const offer = useSignInIssuers();
  const submit = async () => {
    setBusy(true);
    await onToken(token.trim().replace(/^Bearer\s+/i, ""));
    setBusy(false);
  };
  return (
    <Form className="card stack" onSubmit={submit}>
      <img src="_console/icon.svg" alt="" width={40} height={40} />
      <h1>Sign in to Holdfast</h1>
      <ErrorNotice error={error} />
      {offer.error !== undefined && (
        <>
          <Notice tone="warn">Cannot check for single sign-on. {messageOf(offer.error)}.</Notice>
          <Button onClick={offer.reload}>Check again</Button>
        </>
      )}
      {offer.issuers.length > 0 && <SingleSignOn issuers={offer.issuers} onIssuer={onIssuer} />}
      <p className="muted">
        Use an admin, monitor or scoped key, or a user's JWT. The first admin key is in <code>admin.key</code>, written by{" "}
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
      <Button type="submit" tone={offer.issuers.length > 0 ? "plain" : "primary"} busy={busy}>
        Sign in
      </Button>
    </Form>
  );
}

function SingleSignOn({ issuers, onIssuer }: { issuers: readonly SignInIssuer[]; onIssuer: Props["onIssuer"] }) {
  const [chosen, setChosen] = useState<SignInIssuer>();
  const choose = async (issuer: SignInIssuer) => {
    setChosen(issuer);
    await onIssuer(issuer);
    setChosen(undefined);
  };
  return (
    <>
      {issuers.map((issuer) => (
        <Button key={issuer.name} tone="primary" icon={LogIn} busy={issuer === chosen} disabled={!isSecureContext} onClick={() => choose(issuer)}>
          Sign in with {issuer.name}
        </Button>
      ))}
      {!isSecureContext && (
        <Notice tone="warn">Single sign-on uses PKCE, which browsers allow only over https or on localhost. Open the console at such an address.</Notice>
      )}
      <div className="divider muted">or</div>
    </>
  );
}

/** Not a query, because the query client belongs to a session. */
function useSignInIssuers() {
  const [state, setState] = useState<{ issuers: readonly SignInIssuer[]; error?: unknown }>({ issuers: [] });
  const reload = useCallback(() => {
    fetchSignInIssuers().then(
      (issuers) => setState({ issuers }),
      (error: unknown) => setState({ issuers: [], error }),
    );
  }, []);
  useEffect(reload, [reload]);
  return { ...state, reload };
}
