// Measures what versions cost, as ratios of the node's CPU time. With the variable BASELINE, the path of a binary without
// versions, it also compares a bucket without them. Run it by hand: docs/performance.md has the results.

import { Scope } from "../harness/scope.mjs";
import { forEachNumber } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { compare, get, OPERATIONS, overwrite, PAIRS, startMeasured } from "./costs.mjs";

const putAndGet = (node, number) => overwrite("plain")(node, number).then(() => get("plain")(node, number));

const scope = new Scope();
const node = await startMeasured(scope, "node", binary);
if (process.env.BASELINE) {
  await compare("without versions ÷ baseline", [node, await startMeasured(scope, "baseline", process.env.BASELINE)].map((side) => [side, putAndGet]));
}
for (const bucket of ["kept", "deep", "flat"]) await node.cli.run("bucket", "set", bucket, await node.cli.file("versioning = true"));
await compare("versioned ÷ plain overwrite", [[node, overwrite("kept")], [node, overwrite("plain")]]);

await forEachNumber(10_000, () => node.send("PUT", "deep/key"));
await node.send("PUT", "flat/key");
await compare("get, 10,000 versions ÷ one", ["deep", "flat"].map((bucket) => [node, () => node.send("GET", `${bucket}/key`)]));
await compare("listing, 10,000 versions ÷ one", ["deep", "flat"].map((bucket) => [node, () => node.send("GET", bucket)]));
// One at a time, since the puts of one key cannot overlap.
await forEachNumber((OPERATIONS / 8) * (PAIRS + 1), (number) => node.send("PUT", `flat/${number}`));
const putOnce = (_, number, pair) => node.send("PUT", `flat/${pair * (OPERATIONS / 8) + number}`);
await compare("put, 10,000 versions ÷ one", [[node, () => node.send("PUT", "deep/key")], [node, putOnce]], { width: 1, operations: OPERATIONS / 8 });
await scope.close();
