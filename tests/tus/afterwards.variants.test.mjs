// What a tus upload answers after its object, bucket or grant has changed, and the metadata that Supabase's apps send.

import assert from "node:assert/strict";
import { test } from "node:test";

import { USER_RULES } from "../harness/server.mjs";
import { Deployment } from "./harness/deployment.mjs";
import { answers } from "./harness/sender.mjs";

const SHARING_RULES = `[[allow]]
prefix = "users/{sub}/"
verbs = ["read", "list", "create", "replace", "delete", "grant"]`;

test("a tus upload", async (t) => {
  const deployment = await Deployment.start(t);
  const { cli, node } = deployment;
  const ann = deployment.user("ann");

  for (const [fate, change] of [
    ["deleted", (name) => cli.run("rm", name)],
    ["replaced", (name) => node.put(name, "else")],
  ]) {
    await t.test(`is no longer complete once its object is ${fate}`, async () => {
      const location = await ann.create(fate, 4, { body: "mine" });
      assert.equal(await ann.offset(location), 4);
      await change(ann.objectOf(fate));
      await answers(ann.send("HEAD", location), 404);
    });
  }

  await t.test("takes no bytes from an access key, not even the administrator's", async () => {
    const location = await ann.create("own", 8, { body: "mine" });
    await answers(ann.with({ token: deployment.adminKey }).patch(location, 4, "else"), 404);
    await ann.append(location, 4, "more");
    await deployment.assertStored(ann, "own", "minemore");
  });

  await t.test("ends with its bucket, also if the name is used again", async () => {
    await deployment.setBucket("brief", USER_RULES);
    const sender = deployment.user("ann", { bucket: "brief" });
    const location = await sender.create("private", 8, { body: "mine" });
    await cli.run("bucket", "delete", "brief");
    await deployment.setBucket("brief", `public_read = true\n${USER_RULES}`);
    await answers(sender.patch(location, 4, "more"), 404, /aborted/);
    await deployment.assertAbsent(sender, "private");
  });

  await t.test("is aborted when its editor's grant is revoked", async () => {
    await deployment.setBucket("team", SHARING_RULES);
    const owner = await node.cliOf(ann.token);
    const { id } = await owner.json("grant", "create", "team/users/ann/", "--user=bob", "--role=editor");
    const bob = ann.with({ bucket: "team", token: `hfa_team_${id}_${deployment.issuer.token("bob")}` });
    await bob.create("lent", 8, { body: "part" });
    assert.match(await cli.run("upload", "list", "team"), /lent/);
    await owner.run("grant", "revoke", "team", id);
    assert.doesNotMatch(await cli.run("upload", "list", "team"), /lent/);
  });

  await t.test("stores metadata in camel case and of any JSON type, and a whole Cache-Control", async () => {
    const metadata = { metadata: '{"yourCustomMetadata":true,"page":2}', cacheControl: "no-store" };
    await ann.create("described", 4, { metadata, body: "mine" });
    const { headers } = await deployment.assertStored(ann, "described", "mine");
    assert.equal(headers.get("x-holdfast-meta-yourcustommetadata"), "true");
    assert.equal(headers.get("x-holdfast-meta-page"), "2");
    assert.match(headers.get("cache-control"), /no-store/);
  });
});
