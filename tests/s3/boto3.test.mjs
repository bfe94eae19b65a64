// Runs boto3_client.py. Over https, boto3 sends aws-chunked bodies with trailers.

import { join } from "node:path";
import { test } from "node:test";

import { FOLDER, PYTHON_PACKAGES } from "./harness/clients.mjs";
import { Cluster } from "./harness/cluster.mjs";

const SCRIPT = join(FOLDER, "boto3_client.py");

test("boto3", async (t) => {
  const cluster = await Cluster.start(t);
  await t.test("over http", () => runScript(cluster));
  await t.test("over https", async (t) => runScript(await Cluster.start(t, { tls: true })));
  await t.test("the scripts pass ruff", async () => {
    const ruff = join(PYTHON_PACKAGES, "bin/ruff");
    const scripts = [SCRIPT, join(FOLDER, "boto3_proxy.py"), join(FOLDER, "boto3_sts.py")];
    await cluster.run(ruff, "check", "--no-cache", ...scripts);
    await cluster.run(ruff, "format", "--no-cache", "--diff", ...scripts);
  });
});

function runScript(cluster) {
  const { accessKeyId, secretAccessKey } = cluster.admin;
  return cluster.run("python3", SCRIPT, accessKeyId, secretAccessKey, "init/ca.pem", ...cluster.urls);
}
