// The shared harness. It has no types, so harness.d.mts declares the parts that these tests use.

export { launchChromium, REMOTE } from "../../../tests/harness/browsers.mjs";
export { StorageNode } from "../../../tests/harness/cluster.mjs";
export { freePort } from "../../../tests/harness/ports.mjs";
export { Scope } from "../../../tests/harness/scope.mjs";
export { binary, full } from "../../../tests/harness/settings.mjs";
export { until, untilServing } from "../../../tests/harness/wait.mjs";
