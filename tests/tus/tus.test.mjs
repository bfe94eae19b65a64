// One path through tus with each real client, on three nodes. The variants beside this file have the rest.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { Scope } from "../harness/scope.mjs";
import { MIB } from "../harness/server.mjs";
import { PYTHON_PACKAGES } from "../s3/harness/clients.mjs";
import { openPage, python, resume, upload } from "./harness/clients.mjs";
import { Deployment } from "./harness/deployment.mjs";
import { answers } from "./harness/sender.mjs";

const SCRIPT = fileURLToPath(new URL("tuspy_client.py", import.meta.url));

test("tus", async (t) => {
  const deployment = await Deployment.start(t, { nodes: 3 });
  const { scope, nodes } = deployment;
  const ann = deployment.user("ann");

  await t.test("tus-js-client uploads in odd chunks, and only to its user's folder", async () => {
    const bytes = randomBytes(3 * MIB + 11);
    const { location, requests } = await upload(ann, "film.mp4", bytes, { chunkSize: MIB + 7, metadata: { contentType: "video/mp4" } });
    assert.deepEqual(requests, ["POST 201", "PATCH 204", "PATCH 204", "PATCH 204"]);
    const { headers } = await deployment.assertStored(ann, "film.mp4", bytes);
    assert.equal(headers.get("content-type"), "video/mp4");

    const intruder = ann.with({ token: deployment.issuer.token("bob") });
    await answers(intruder.post("other", 1), 403);
    await answers(intruder.send("HEAD", location), 403);
  });

  await t.test("tuspy stops halfway, and resumes at another node", async () => {
    const bytes = randomBytes(MIB + 2);
    const file = await deployment.cli.file(bytes);
    const metadata = JSON.stringify(ann.metadataOf("from Python"));
    const resumedAt = await python(scope, [SCRIPT, nodes[0].url, nodes[1].url, ann.token, file, metadata]);
    assert.equal(Number(resumedAt), bytes.length / 2);
    await deployment.assertStored(ann, "from Python", bytes);
  });

  await t.test("the Python script passes ruff", async () => {
    const settings = `--config=${join(PYTHON_PACKAGES, "../ruff.toml")}`;
    for (const command of [["check"], ["format", "--diff"]]) {
      const ruff = scope.spawn("ruff", join(PYTHON_PACKAGES, "bin/ruff"), [...command, "--no-cache", settings, SCRIPT]);
      assert.equal(await ruff.exited, 0, ruff.stdout + ruff.stderr);
    }
  });

  await t.test("a page of another origin stops, and resumes after a reload", async (t) => {
    const page = await openPage(Scope.of(t));
    const bytes = randomBytes(MIB + 3);
    const file = await deployment.cli.file(bytes);
    const options = { endpoint: ann.endpoint, headers: { authorization: `Bearer ${ann.token}` }, metadata: ann.metadataOf("from a page") };
    await page.setInputFiles("input", file);
    assert.deepEqual(await page.evaluate(uploadInPage, { options, chunksMax: 1 }), [400_009]);
    await deployment.assertAbsent(ann, "from a page");
    await page.reload();
    await page.setInputFiles("input", file);
    assert.deepEqual(await page.evaluate(uploadInPage, { options }), [800_018, bytes.length]);
    await deployment.assertStored(ann, "from a page", bytes);
  });

  await t.test("a cut request keeps its bytes, and another node continues after a kill", async () => {
    const bytes = randomBytes(3 * MIB);
    const sentBytes = MIB + 12_345;
    const atDoomedNode = ann.with({ url: nodes[2].url });
    const location = await atDoomedNode.create("cut", bytes.length);
    const cut = await atDoomedNode.beginPatch(location, 0, bytes.length);
    await cut.write(bytes.subarray(0, sentBytes));
    cut.cut();
    await atDoomedNode.untilOffset(location, sentBytes);

    const killed = await atDoomedNode.beginPatch(location, sentBytes, bytes.length - sentBytes);
    await killed.write(bytes.subarray(sentBytes, 2 * MIB));
    await nodes[2].stop("SIGKILL");
    assert.equal(await ann.offset(ann.own(location)), sentBytes);
    await deployment.assertAbsent(ann, "cut");
    const { requests } = await resume(ann, ann.own(location), bytes);
    assert.deepEqual(requests, ["HEAD 200", "PATCH 204"]);
    await deployment.assertStored(ann, "cut", bytes);
  });
});

/** Runs in the page: continues the picked file's upload if the page knows one. Resolves to the acknowledged offsets. */
async function uploadInPage({ options, chunksMax }) {
  const [file] = document.querySelector("input").files;
  const { promise, resolve, reject } = Promise.withResolvers();
  const offsets = [];
  const running = new tus.Upload(file, {
    ...options,
    chunkSize: 400_009,
    retryDelays: null,
    onChunkComplete: (_chunkBytes, offset) => {
      offsets.push(offset);
      if (offsets.length === chunksMax) resolve(running.abort());
    },
    onSuccess: resolve,
    onError: reject,
  });
  const [previous] = await running.findPreviousUploads();
  if (previous) running.resumeFromPreviousUpload(previous);
  running.start();
  await promise;
  return offsets;
}
