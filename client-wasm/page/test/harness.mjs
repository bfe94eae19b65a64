// The shared harness. It has no types, so harness.d.mts declares the parts that these tests use.

export { launchChromium } from "../../../tests/browser/harness/browsers.mjs";
export { StorageNode } from "../../../tests/browser/harness/cluster.mjs";
export { Scope } from "../../../tests/browser/harness/scope.mjs";
export { binary, full } from "../../../tests/browser/harness/settings.mjs";
export { until, untilServing } from "../../../tests/browser/harness/wait.mjs";
