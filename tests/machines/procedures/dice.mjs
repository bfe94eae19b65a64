// Seeded draws. A seed repeats the choices, but not the timing of real processes.

import { createHash, randomInt } from "node:crypto";

export const seed = process.env.HOLDFAST_SEED || String(randomInt(1_000_000));

/** Each purpose has its own stream, so a draw that depends on timing shifts no other stream. */
export class Dice {
  #purpose;
  #count = 0;

  constructor(purpose) {
    this.#purpose = purpose;
  }

  below(limit) {
    return createHash("sha256").update(`${seed} ${this.#purpose} ${this.#count++}`).digest().readUInt32BE() % limit;
  }

  pick(choices) {
    return choices[this.below(choices.length)];
  }
}
