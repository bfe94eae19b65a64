/** Asks a node how it would decide a request under the rules in the editor. */

import { useMutation } from "@tanstack/react-query";
import type { Verb } from "holdfast";
import { useState } from "react";
import { parseSize } from "../buckets/settings.js";
import { useSession } from "../session/session.js";
import { Button, Field, Form, Select } from "../ui/controls.js";
import { messageOf } from "../ui/errors.js";
import { sentence } from "../ui/format.js";
import { Card } from "../ui/layout.js";
import { ErrorNotice, Notice } from "../ui/states.js";
import { VERBS } from "./verbs.js";

const INITIAL = {
  caller: "User",
  verb: "read",
  key: "users/ann/photo.jpg",
  claims: '{"sub": "ann"}',
  issuer: "",
  token: "",
  grant: "",
  size: "",
  contentType: "",
};

export function TryRequest({ bucket, config }: { bucket: string; config: string }) {
  const { admin } = useSession();
  const [form, setForm] = useState(INITIAL);
  const bind = (name: keyof typeof INITIAL) => ({
    value: form[name],
    onValue: (value: string) => setForm({ ...form, [name]: value }),
  });
  const { caller, verb, key, claims, issuer, token, grant, size, contentType } = form;
  const isWrite = verb === "create" || verb === "replace";
  const inputs = JSON.stringify([form, config]);
  const trial = useMutation({
    mutationFn: async (_inputs: string) =>
      admin.explain({
        bucket,
        config,
        key,
        verb: verb as Verb,
        ...(caller === "User" && { claims: parseClaims(claims), issuer }),
        ...(caller === "Token" && { token: token.trim() }),
        ...(caller !== "Anonymous" && grant.trim() !== "" && { grant: grant.trim() }),
        ...(isWrite && { size: parseSize(size || 0), contentType }),
      }),
  });
  // A verdict on other inputs would mislead.
  const { data, error } = trial.variables === inputs ? trial : {};
  return (
    <Card title="Try a request">
      <p className="muted">Uses the rules in the editor, saved or not. Quota usage and origins are not checked.</p>
      <Form onSubmit={() => trial.mutate(inputs)}>
        <div className="pair">
          <Select label="Caller" options={["User", "Anonymous", "Token"]} {...bind("caller")} />
          <Select<string> label="Action" options={VERBS} {...bind("verb")} />
        </div>
        {caller === "User" && (
          <div className="pair">
            <Field label="Claims (JSON)" className="mono" {...bind("claims")} />
            <Field label="Issuer" placeholder="default" {...bind("issuer")} />
          </div>
        )}
        {caller === "Token" && <Field label="Access key or JWT" type="password" required {...bind("token")} />}
        <Field label={verb === "list" ? "Prefix" : "Object key"} {...bind("key")} />
        {caller !== "Anonymous" && <Field label="Through a grant" placeholder="Optional: an ID from Grants" {...bind("grant")} />}
        {isWrite && (
          <div className="pair">
            <Field label="Size" placeholder="5Mi" {...bind("size")} />
            <Field label="Content type" placeholder="image/jpeg" {...bind("contentType")} />
          </div>
        )}
        <Button type="submit" busy={trial.isPending}>
          Try request
        </Button>
      </Form>
      <ErrorNotice error={error} />
      {data && (
        <Notice tone={data.allowed ? "good" : "bad"}>
          <strong>{sentence(data.lines[0] ?? "")}</strong>
          <p>{data.lines.slice(1).join("\n")}</p>
        </Notice>
      )}
    </Card>
  );
}

function parseClaims(text: string): Record<string, unknown> {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new Error(`The claims are not valid JSON. ${messageOf(cause)}`, { cause });
  }
}
