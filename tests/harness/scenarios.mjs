// Declares a table of scenarios as a `node:test` suite, so that several files can run them in other browsers or sizes.

import { after, before, describe, test } from "node:test";

import { Scope } from "./scope.mjs";

/**
 * `deploy(scope)` runs once, and resolves to a function that prepares one scenario. That function gets the scenario's `name`,
 * its own `scope` and `note`, which prints a figure. The scenario gets these too, and the function's result.
 */
export function describeScenarios(title, deploy, scenarios, { concurrency = 1, timeout = 240_000 } = {}) {
  describe(title, { concurrency }, () => {
    const shared = Scope.of({ name: title, after });
    let prepare;
    before(async () => {
      prepare = await deploy(shared);
    });
    for (const [name, scenario] of Object.entries(scenarios)) {
      test(name, { timeout }, async (t) => {
        const own = { name, scope: Scope.of(t), note: (text) => t.diagnostic(text) };
        await scenario({ ...own, ...(await prepare(own)) });
      });
    }
  });
}
