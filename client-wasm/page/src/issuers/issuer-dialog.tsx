/** The form that adds an issuer or changes one. */

import type { ListedIssuer } from "holdfast/admin";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { Field, Select, TextArea } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { Notice } from "../ui/states.js";
import { KEY_SOURCES, type KeySource, keySourceOf } from "./key-source.js";
import { SignInFields } from "./sign-in-fields.js";

export function IssuerDialog({ issuer, onClose }: { issuer: ListedIssuer | undefined; onClose(): void }) {
  const { admin, queries } = useSession();
  const [source, setSource] = useState(issuer ? keySourceOf(issuer) : "discovery");
  const [form, setForm] = useState({
    ...(issuer ?? { name: "default", url: "", audience: "", jwksUrl: "", publicKey: "", console: false, consoleScopes: "" }),
    secret: "",
    algorithms: issuer?.algorithms.join(", ") ?? "",
    moreAudiences: issuer?.moreAudiences.join("\n") ?? "",
    admin: issuer?.admin.join("\n") ?? "",
    monitor: issuer?.monitor.join("\n") ?? "",
  });
  const bind = (name: "name" | "url" | "audience" | "moreAudiences" | "algorithms" | Exclude<KeySource, "discovery">) => ({
    value: form[name],
    onValue: (value: string) => setForm({ ...form, [name]: value }),
  });
  const save = async (signal: AbortSignal) => {
    const name = form.name.trim() || "default";
    // Setting an issuer replaces all settings of the one with that name.
    const stored = (await admin.listIssuers({ signal })).find((each) => each.name === name);
    if (issuer === undefined && stored !== undefined) throw new Error("An issuer with this name already exists.");
    if (JSON.stringify(stored) !== JSON.stringify(issuer)) {
      await queries.invalidateQueries({ queryKey: ["issuers"] });
      throw new Error("This issuer was changed elsewhere, so nothing was saved. Close this dialog, and open it again.");
    }
    const request = {
      name,
      url: form.url.trim(),
      audience: form.audience.trim(),
      moreAudiences: linesOf(form.moreAudiences, issuer?.moreAudiences),
      console: form.console,
      consoleScopes: form.consoleScopes.trim(),
      admin: linesOf(form.admin, issuer?.admin),
      monitor: linesOf(form.monitor, issuer?.monitor),
      algorithms: form.algorithms.split(/[\s,]+/).filter(Boolean),
      ...(source !== "discovery" && { [source]: source === "jwksUrl" ? form.jwksUrl.trim() : form[source] }),
    };
    await admin.setIssuer(request, { signal });
    await queries.invalidateQueries({ queryKey: ["issuers"] });
  };
  return (
    <ActionDialog title={issuer ? `Change ${issuer.name}` : "New issuer"} confirm="Save issuer" action={save} onClose={onClose}>
      {!issuer && <Field label="Name" required hint="Rules that name no issuer mean “default”." {...bind("name")} />}
      <Field label="URL" required hint="Exactly the tokens' iss, including any final slash." {...bind("url")} />
      <Field label="Audience" required hint="One of the tokens' aud." {...bind("audience")} />
      <TextArea label="More audiences" hint="Optional, one a line, for further apps with the same users." {...bind("moreAudiences")} />
      <Select
        label="Keys"
        value={source}
        options={Object.keys(KEY_SOURCES) as KeySource[]}
        labels={KEY_SOURCES}
        onValue={setSource}
      />
      {source === "jwksUrl" && <Field label="JWKS URL" type="url" required {...bind("jwksUrl")} />}
      {source === "publicKey" && (
        <textarea
          className="mono"
          aria-label="Public key"
          placeholder="PEM, or a JWK set"
          rows={5}
          required
          spellCheck={false}
          value={form.publicKey}
          onChange={(event) => bind("publicKey").onValue(event.target.value)}
        />
      )}
      {source === "secret" && (
        <Field
          label="Secret"
          type="password"
          autoComplete="new-password"
          required
          hint="At least 32 bytes. It is never shown, so every change needs it again."
          {...bind("secret")}
        />
      )}
      <Field
        label="Algorithms"
        placeholder={source === "secret" ? "HS256" : "All asymmetric ones"}
        hint="Optional, separated by commas."
        {...bind("algorithms")}
      />
      <SignInFields form={form} onChange={(change) => setForm({ ...form, ...change })} />
      {issuer && <Notice tone="warn">A change can end its users' tokens and the URLs that they have signed.</Notice>}
    </ActionDialog>
  );
}

/** A list that was not edited stays exactly as it is stored, even if an entry ends in a space. */
function linesOf(text: string, stored: readonly string[] = []): readonly string[] {
  if (text === stored.join("\n")) return stored;
  return text.split("\n").map((line) => line.trim()).filter(Boolean);
}
