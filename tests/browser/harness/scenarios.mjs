// Runs named scenarios, each in a scope of its own, and prints their results.

import { Scope } from "./scope.mjs";
import { within } from "./wait.mjs";

export class Results {
  #counts = { passed: 0, failed: 0 };

  /** `scenario` gets a `scope`, and `note` for lines to print with its result. */
  async run(name, timeoutMs, scenario) {
    const [started, scope, notes] = [performance.now(), new Scope(), []];
    let result = "passed";
    try {
      await within(timeoutMs, name, scenario({ scope, note: (text) => notes.push(text) }));
    } catch (error) {
      result = "failed";
      notes.push(error.stack, scope.logs());
    }
    await scope.close();
    this.#counts[result] += 1;
    const title = `${result === "passed" ? "ok  " : "FAIL"} ${name} (${Math.round((performance.now() - started) / 1000)} s)`;
    console.log([title, ...notes].join("\n").replaceAll("\n", "\n     "));
  }

  /** Ends the process, with 1 if any scenario failed. */
  exit(suite) {
    const { passed, failed } = this.#counts;
    console.log(`${suite}: ${passed} passed, ${failed} failed`);
    process.exit(failed === 0 ? 0 : 1);
  }
}
