/** The part of an issuer's form that is about the console and the roles. */

import { REDIRECT_URI } from "../session/address.js";
import { Checkbox, CopyField, Field, TextArea } from "../ui/controls.js";
import { Notice } from "../ui/states.js";

export interface SignInForm {
  console: boolean;
  consoleScopes: string;
  /** One `CLAIM=VALUE` a line. */
  admin: string;
  monitor: string;
}

/** No field is ever hidden, so that saving neither sends nor drops a setting unseen. */
export function SignInFields({ form, onChange }: { form: SignInForm; onChange(change: Partial<SignInForm>): void }) {
  return (
    <>
      <Checkbox label="Offer on the console's sign-in page" checked={form.console} onValue={(console) => onChange({ console })} />
      {form.console && (
        <>
          <small>At the provider, register a public client whose id is the audience, with this redirect URI.</small>
          <CopyField label="Redirect URI" value={REDIRECT_URI} />
        </>
      )}
      <Field
        label="Console scopes"
        placeholder="openid profile email"
        hint="Optional, separated by spaces. Only for the console's sign-in."
        value={form.consoleScopes}
        onValue={(consoleScopes) => onChange({ consoleScopes })}
      />
      <TextArea
        label="Administrators"
        placeholder="groups=ops"
        hint="Optional. One CLAIM=VALUE a line, of which a user must match one."
        value={form.admin}
        onValue={(admin) => onChange({ admin })}
      />
      <TextArea
        label="Monitors"
        placeholder="groups=support"
        hint="Optional. These users see only the cluster's status."
        value={form.monitor}
        onValue={(monitor) => onChange({ monitor })}
      />
      {form.admin.trim() !== "" && (
        <Notice tone="warn">Every app that gets an administrator's token for these audiences can administer the cluster. Give the console a client id of its own.</Notice>
      )}
    </>
  );
}
