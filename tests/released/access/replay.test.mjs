// Each release's keys, URLs, links, grants and sessions get the answers that the release gave. record.mjs made the recordings.
// `29ac221` has no access control, and `e7ac530` no links or grants.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { QUICK } from "../../encryption/folders.mjs";
import { Scope } from "../../harness/scope.mjs";
import { Server } from "../../harness/server.mjs";
import { until } from "../../harness/wait.mjs";
import { CURRENT_LEVEL } from "../../upgrade/feature-level.mjs";
import { answerTo, BUCKET, FOLDER, NOTE, replay } from "./requests.mjs";

const RENAMED = "users/ann/rome/";
const CANNOT_MOVE = ["a link to a version", "a link to a replaced version", "a pinned link to replaced bytes", "a pinned grant of replaced bytes"];

const mapValues = (object, map) => Object.fromEntries(Object.entries(object).map(([name, value]) => [name, map(value, name)]));
const isGrant = ({ token }) => token?.startsWith("hfa_");
const answerOnceEnded = (request) => (isGrant(request) ? "403 forbidden" : "401 unauthenticated");

for (const commit of ["e7ac530", "f72ff34d", "82564f5b"]) {
  test(`the tokens and rows of ${commit} get that release's answers`, async (t) => {
    const recording = await openRecording(t, commit);
    const { node, requests, invitation } = recording;
    assert.deepEqual(await replay(node, requests), mapValues(requests, ({ answer }) => answer));
    if (invitation) await assertInvitationOpens(recording, FOLDER);
  });
}

for (const commit of ["f72ff34d", "82564f5b"]) {
  test(`the rows of ${commit} move with their folder`, async (t) => {
    const recording = await openRecording(t, commit);
    const { node, users, rows, invitation } = recording;
    await (await node.cliOf(users.ann)).run("mv", "-r", `${BUCKET}/${FOLDER}`, `${BUCKET}/${RENAMED}`);
    await node.put(`${BUCKET}/${FOLDER}note`, "a later file");

    // A link keeps its URL, whereas a grant's recipient names the new key.
    const moved = mapValues(rows, (request) => (isGrant(request) ? { ...request, path: request.path.replace(FOLDER, RENAMED) } : request));
    const expected = mapValues(rows, (request, name) => (CANNOT_MOVE.includes(name) ? answerOnceEnded(request) : request.answer));
    assert.deepEqual(await replay(node, moved), expected);
    for (const request of Object.values(rows).filter(isGrant)) assert.equal(await answerTo(node, request), "403 forbidden");
    if (invitation) await assertInvitationOpens(recording, RENAMED);
  });

  test(`the rows of ${commit} end with their folder`, async (t) => {
    const { node, users, rows, invitation } = await openRecording(t, commit);
    await (await node.cliOf(users.ann)).run("rm", "-r", `${BUCKET}/${FOLDER}`);
    await node.put(`${BUCKET}/${FOLDER}note`, NOTE);

    assert.deepEqual(await replay(node, rows), mapValues(rows, answerOnceEnded));
    assert.deepEqual((await node.json("share", "list", BUCKET)).map(({ key }) => key), ["common/ann"]);
    if (!invitation) return;
    const eve = await node.cliOf(users.eve);
    assert.equal((await eve.attempt("grant", "accept", BUCKET, invitation)).status, 6);
  });
}

/** Starts a node on a copy of the release's folder. `rows` are the requests through the links and grants in `FOLDER`. */
async function openRecording(t, commit) {
  const scope = Scope.of(t);
  const pathOf = (extension) => fileURLToPath(new URL(`${commit}.${extension}`, import.meta.url));
  execFileSync("tar", ["-xmf", pathOf("tar.xz"), "-C", scope.folder]);
  const recording = JSON.parse(readFileSync(pathOf("json"), "utf8"));
  const node = await Server.start(scope, "data", { secrets: recording.secrets, flags: QUICK });
  await until("the feature level has risen", async () => (await node.cli.status()).feature_level === CURRENT_LEVEL);
  const rows = Object.fromEntries(Object.entries(recording.requests).filter(([, { row }]) => row));
  return { ...recording, node, rows };
}

async function assertInvitationOpens({ node, users, invitation }, folder) {
  const eve = await node.cliOf(users.eve);
  const { id } = await eve.json("grant", "accept", BUCKET, invitation);
  assert.equal(await answerTo(node, { path: `/o/${BUCKET}/${folder}note`, token: `hfa_${BUCKET}_${id}_${users.eve}` }), `200 ${NOTE}`);
}
