// Applies each provider's recipe from docs/sign-in.md to a real node. The providers are not run: token-shapes.mjs models their tokens.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { read, snippets } from "../docs/markdown.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { Server } from "../harness/server.mjs";
import { issuerArguments, Provider } from "./provider.mjs";
import { SHAPES } from "./token-shapes.mjs";

const GUIDE = "docs/sign-in.md";
const ANN = { sub: "ann", email: "ann@example.com", isVerified: true };
const BOB = { sub: "bob", email: "Bob@example.com", isVerified: true };
/** Another person, who has signed up with Bob's address. */
const STRANGER = { sub: "stranger", email: "bob@example.com", isVerified: false };
const FOLDER = "users/ann/trip/";
const KEY = `${FOLDER}plan.txt`;
const RULE = `[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "create", "replace", "delete", "grant"]
`;

const readThrough = async (store, grant) => (await store.through(grant).get(KEY)).text();

async function receivedIds(store) {
  const ids = [];
  for await (const { id } of store.grants.received()) ids.push(id);
  return ids;
}

/** The `claims = { … }` that a section's prose recommends for a rule. */
function claimsIn(heading) {
  const section = read(GUIDE).split(/^## /m).find((text) => text.startsWith(`${heading}\n`));
  return section.match(/`(claims = \{.*?\})`/)[1];
}

test("the providers' recipes", async (t) => {
  const scope = Scope.of(t);
  const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const { cli } = server;
  const provider = new Provider();
  const keyOptions = await provider.keyOptions(cli);
  const createBucket = async (name, rules) => cli.run("bucket", "create", name, await cli.file(rules));

  function storeOf(bucket, claims) {
    const store = new Store({ endpoints: server.url, bucket, token: provider.token(claims) });
    scope.defer(() => store.close());
    return store;
  }

  for (const shape of SHAPES) {
    const blocks = snippets(GUIDE, shape.heading, shape.languages);
    const code = blocks.at(-2);
    const bucket = shape.heading.toLowerCase().replace(" ", "-");
    await cli.run(...issuerArguments(blocks[0]), ...keyOptions);
    await createBucket(bucket, `${blocks.at(-1)}\n${RULE}`);
    const ann = storeOf(bucket, shape.before(ANN));
    await ann.put(KEY, "north");
    const grant = await ann.grants.create(FOLDER, { to: { email: "bob@example.com" }, role: "viewer" });

    await t.test(`${shape.heading}: without the claim, whoami names it, and an invitation works`, async () => {
      const bob = storeOf(bucket, shape.before(BOB));
      const { email, emailProblem } = await bob.whoami();
      assert.equal(email, undefined);
      assert.equal(emailProblem, `the token lacks the claim ${shape.missing}`);
      await assert.rejects(readThrough(bob, grant), { code: "forbidden" });

      const { invitation } = await ann.grants.invite(FOLDER, { role: "viewer" });
      assert.equal(await readThrough(bob, await bob.grants.accept(invitation)), "north");
    });

    await t.test(`${shape.heading}: with the recipe, the grant reaches a verified address`, async () => {
      const bob = storeOf(bucket, await shape.after(BOB, code));
      const { email, emailProblem } = await bob.whoami();
      assert.equal(email, "bob@example.com");
      assert.equal(emailProblem, undefined);
      assert((await receivedIds(bob)).includes(grant.id));
      assert.equal(await readThrough(bob, grant), "north");
    });

    await t.test(`${shape.heading}: with the recipe, the grant does not reach an unverified address`, async () => {
      const stranger = storeOf(bucket, await shape.after(STRANGER, code));
      assert.match((await stranger.whoami()).emailProblem, /^the token's claim \S+ is not true$/);
      assert.deepEqual(await receivedIds(stranger), []);
      await assert.rejects(readThrough(stranger, grant), { code: "forbidden" });
    });
  }

  const [supabase, firebase] = SHAPES;
  await cli.run(...issuerArguments(snippets(GUIDE, supabase.heading, supabase.languages)[0]), ...keyOptions);

  await t.test("the command whoami names the missing claim", async () => {
    const bob = await server.cliOf(provider.token(supabase.before(BOB)));
    assert.equal((await bob.json("whoami", "supabase")).email_problem, "the token lacks the claim email_verified");
    assert.match((await bob.attempt("whoami", "supabase")).stderr, /lacks the claim email_verified/);
  });

  await t.test("the recommended claims keep anonymous and unverified users out of a rule", async () => {
    const cases = [
      { heading: "Supabase", allowed: { is_anonymous: false }, refused: { is_anonymous: true } },
      { heading: "Firebase", allowed: { firebase: firebase.after(ANN).firebase }, refused: { firebase: { sign_in_provider: "anonymous" } } },
      { heading: "Sharing by e-mail", allowed: { email_verified: true }, refused: { email_verified: false } },
    ];
    const rules = cases.map(({ heading }, index) => `[[allow]]\nprefix = "${index}/"\nverbs = ["create"]\n${claimsIn(heading)}\n`);
    await createBucket("members", rules.join("\n"));
    for (const [index, { allowed, refused }] of cases.entries()) {
      const put = (claims) => storeOf("members", { ...supabase.before(ANN), ...claims }).put(`${index}/file`, "x");
      await assert.rejects(put(refused), { code: "forbidden" });
      assert.equal((await put(allowed)).size, 1);
    }
  });
});
