// Users of the real `mc admin`, links and grants, and whether each can read at a site.

import assert from "node:assert/strict";

import { within } from "../harness/wait.mjs";
import { Wire } from "../s3/harness/wire.mjs";

/** The results of `userReads` before and after `withdrawRights`. */
export const GRANTED = { disabled: true, oldSecret: true, newSecret: false, detached: true };
export const WITHDRAWN = { disabled: false, oldSecret: false, newSecret: true, detached: false };

/** Runs each of `commands` after `mc admin`. The alias `s` is a site from `createSite`. */
export async function mcAdmin(site, ...commands) {
  const { accessKeyId, secretAccessKey } = await site.s3.config.credentials();
  const variables = { HOME: site.scope.folder, MC_UPDATE: "off", MC_HOST_s: `http://${accessKeyId}:${secretAccessKey}@${site.address}` };
  for (const command of commands) {
    const program = site.scope.spawn(command, "minio-client", ["admin", ...command.split(" ")], variables);
    assert.equal(await within(300_000, command, program.exited), 0, `${command}\n${program.stderr}`);
  }
}

export const addUser = (site, user) => mcAdmin(site, `user add s ${user} old-password`, `policy attach s readonly --user ${user}`);

export async function addUsers(site) {
  for (const user of ["disabled", "rekeyed", "detached"]) await addUser(site, user);
}

export const withdrawRights = (site) => mcAdmin(site, "user disable s disabled", "user add s rekeyed new-password", "policy detach s readonly --user detached");

/** Whether `user` reads the object `name`. Any answer but success or a refusal fails the test. */
export async function reads(site, name, user, secret = "old-password") {
  const { outcome } = await new Wire(site.url, { accessKeyId: user, secretAccessKey: secret }).send("GET", `/${name}`);
  assert.match(outcome, /^(200|403)/);
  return outcome === "200";
}

export async function userReads(site, name) {
  return {
    disabled: await reads(site, name, "disabled"),
    oldSecret: await reads(site, name, "rekeyed"),
    newSecret: await reads(site, name, "rekeyed", "new-password"),
    detached: await reads(site, name, "detached"),
  };
}

/** For each of `issuers`, whether its user `ann` reads the object `name`. */
export async function issuerReads(site, name, issuers) {
  const answers = await Promise.all(issuers.map((issuer) => site.object("GET", name, { token: issuer.token("ann") })));
  for (const { status, text } of answers) assert([200, 401].includes(status), text);
  return answers.map(({ status }) => status === 200);
}

/** A link to the object `name`, a link to its folder, and a grant of it. */
export async function share(origin, name, issuer) {
  const [bucket] = name.split("/");
  const folder = name.replace(/[^/]*$/, "");
  const link = await origin.json("share", "create", name);
  const folderLink = await origin.json("share", "folder", folder);
  const grant = await origin.json("grant", "create", name, "--user=guest");
  const open = (site, url) => site.request("GET", url.replace(origin.url, ""), { token: null });
  const answersAt = (site) =>
    Promise.all([
      open(site, link.url),
      open(site, folderLink.url + name.slice(folder.length)),
      site.object("GET", name, { token: `hfa_${bucket}_${grant.id}_${issuer.token("guest")}` }),
    ]);
  const revocations = [["share", "revoke", bucket, link.id], ["share", "revoke", bucket, folderLink.id], ["grant", "revoke", bucket, grant.id]];
  return {
    answersAt,
    revocations,
    countWorkingAt: async (site) => (await answersAt(site)).filter(({ status }) => status === 200).length,
    async revokeAt(site) {
      for (const command of revocations) await site.cli.run(...command);
    },
  };
}
