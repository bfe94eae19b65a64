/** The form that adds an issuer or changes one. */

import type { Issuer } from "holdfast/admin";
import { useState } from "react";
import { useSession } from "../session/session.js";
import { Field, Select } from "../ui/controls.js";
import { ActionDialog } from "../ui/dialog.js";
import { Notice } from "../ui/states.js";
import { KEY_SOURCES, type KeySource, keySourceOf } from "./key-source.js";

export function IssuerDialog({ issuer, onClose }: { issuer: Issuer | undefined; onClose(): void }) {
  const { admin, queries } = useSession();
  const [source, setSource] = useState(issuer ? keySourceOf(issuer) : "discovery");
  const [form, setForm] = useState({
    ...(issuer ?? { name: "default", url: "", audience: "", jwksUrl: "", publicKey: "" }),
    secret: "",
    algorithms: issuer?.algorithms.join(", ") ?? "",
  });
  const bind = (name: "name" | "url" | "audience" | "algorithms" | Exclude<KeySource, "discovery">) => ({
    value: form[name],
    onValue: (value: string) => setForm({ ...form, [name]: value }),
  });
  const save = async (signal: AbortSignal) => {
    const name = form.name.trim() || "default";
    // Setting an issuer replaces the one of that name.
    if (issuer === undefined && (await admin.listIssuers({ signal })).some((each) => each.name === name))
      throw new Error("An issuer with this name already exists.");
    const request = {
      name,
      url: form.url.trim(),
      audience: form.audience.trim(),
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
      {issuer && <Notice tone="warn">A change can end its users' tokens and the URLs that they have signed.</Notice>}
    </ActionDialog>
  );
}
