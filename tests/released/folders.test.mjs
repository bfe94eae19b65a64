// The data folders that 0.3.0 (`82564f5b`) left after `kill -9` open with everything. write.mjs made the archive.
// Each folder is a cluster of one node, so that no other replica can hide a misread.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { until } from "../harness/wait.mjs";
import { CURRENT_LEVEL } from "../upgrade/feature-level.mjs";
import { checkSample, hasJoinedUpload, revokeGrant, rewriteSample, unpackSample } from "./sample.mjs";

for (const name of ["plain", "encrypted"]) {
  test(`the ${name} folder of 0.3.0 opens with its grants, site and joined upload`, async (t) => {
    const scope = Scope.of(t);
    const { node, sample } = await unpackSample(scope, name);
    await node.start();
    assert(hasJoinedUpload(node));
    await checkSample(sample, node);

    await until("the feature level has risen", async () => (await node.cli.status()).feature_level === CURRENT_LEVEL);
    await node.stop("SIGKILL");
    await node.start();
    await node.cli.run("cluster", "scrub");
    await checkSample(sample, node);

    await revokeGrant(sample, node.cli);
    await rewriteSample(sample, { scope, node, cli: node.cli });
    await checkSample(sample, node);
  });
}
