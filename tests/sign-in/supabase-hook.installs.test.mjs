// Runs the SQL of Supabase's recipe in docs/sign-in.md in PostgreSQL, as PGlite, with the roles and columns that it uses.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { test } from "node:test";

import { snippets } from "../docs/markdown.mjs";
import { Project } from "../install/project.mjs";

const SUPABASE_SCHEMA = `
  create role anon;
  create role authenticated;
  create role supabase_auth_admin;
  create schema auth authorization supabase_auth_admin;
  create table auth.users (id uuid primary key, email varchar(255), email_confirmed_at timestamptz);
  alter table auth.users owner to supabase_auth_admin;
  alter table auth.users enable row level security;
  alter default privileges in schema public grant all on functions to anon, authenticated;
`;

test("Supabase's hook verifies only a confirmed address", async (t) => {
  const project = new Project();
  t.after(project.remove);
  await project.npmInstall(["@electric-sql/pglite@0.6.1"]);
  const { PGlite } = createRequire(project.path("package.json"))("@electric-sql/pglite");
  const database = new PGlite();
  t.after(() => database.close());
  const [, hook] = snippets("docs/sign-in.md", "Supabase", ["sh", "sql", "toml"]);
  await database.exec(SUPABASE_SCHEMA + hook);
  const callHook = async (event) => (await database.query("select public.add_email_verified($1) as event", [event])).rows[0].event;

  await database.exec("set role supabase_auth_admin");
  const users = [
    { stored: "ann@example.com", confirmedAt: new Date(), inToken: "ann@example.com", isVerified: true },
    { stored: "bob@example.com", confirmedAt: null, inToken: "bob@example.com", isVerified: false },
    { stored: "eve@example.com", confirmedAt: new Date(), inToken: "ann@example.com", isVerified: false },
    { stored: null, confirmedAt: null, inToken: "", isVerified: false },
  ];
  for (const { stored, confirmedAt, inToken, isVerified } of users) {
    const id = randomUUID();
    await database.query("insert into auth.users values ($1, $2, $3)", [id, stored, confirmedAt]);
    const claims = { sub: id, email: inToken, user_metadata: { email_verified: true } };
    const event = await callHook({ user_id: id, claims, authentication_method: "password" });
    assert.deepEqual(event.claims, { ...claims, email_verified: isVerified });
  }

  for (const role of ["anon", "authenticated"]) {
    await database.exec(`set role ${role}`);
    await assert.rejects(callHook({}), /permission denied for function/);
  }
});
