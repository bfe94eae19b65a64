// The operator's procedures in drawn order, half of them interrupted, under a ledger of acknowledged writes.
//
// HOLDFAST_SEED=N repeats a run's draws. HOLDFAST_STEPS=add,retireDead:command runs only these steps, from three machines. After the
// colon stands what is killed: nothing, command or machine.

import assert from "node:assert/strict";
import { test } from "node:test";

import { enterLab } from "../lab.mjs";
import { Dice } from "./dice.mjs";
import { etcdBuilds } from "./etcd-builds.mjs";
import { Fleet } from "./fleet.mjs";
import * as hardware from "./hardware.mjs";
import * as outages from "./outages.mjs";
import * as rotations from "./rotations.mjs";

enterLab();

const PROCEDURES = { ...hardware, ...outages, ...rotations };
/** How a procedure changes the number of machines, which stays at three or four. */
const GROWTH = { add: 1, retireAlive: -1, retireDead: -1 };
const INTERRUPTIONS = ["nothing", "nothing", "command", "machine"];
/** The doctor warns from day 794, and the client certificates expire on day 824. */
const ALMOST_EXPIRED_DAYS = 810;
/** Holdfast takes a clock before 2020 for one that was never set. */
const LONG_EXPIRED_DAYS = 5 * 365;

if (process.env.HOLDFAST_STEPS) {
  test("the given steps", (t) => follow(t, { size: 3, daysBehind: ALMOST_EXPIRED_DAYS }, process.env.HOLDFAST_STEPS.split(",")));
} else {
  test("every procedure", (t) => follow(t, { size: 3, daysBehind: ALMOST_EXPIRED_DAYS }, drawOrder([...Object.keys(PROCEDURES), "add"], 3)));
  // Only with four machines is there a repair for `maintenance` to suspend.
  test("four machines after five years", (t) => follow(t, { size: 4, daysBehind: LONG_EXPIRED_DAYS }, drawOrder(["age", "stayAway", "stayAwayInMaintenance"], 4)));
}

function drawOrder(names, firstSize) {
  const dice = new Dice("order");
  const left = [...names];
  let size = firstSize;
  return names.map(() => {
    const name = dice.pick(left.filter((it) => [3, 4].includes(size + (GROWTH[it] ?? 0))));
    left.splice(left.indexOf(name), 1);
    size += GROWTH[name] ?? 0;
    return name;
  });
}

function follow(t, founding, texts) {
  const steps = texts.map((text, index) => {
    const [name, given] = text.split(":");
    const dice = new Dice(`${name} ${index}`);
    const drawn = dice.pick(INTERRUPTIONS);
    const interruption = given ?? drawn;
    assert.ok(name in PROCEDURES && INTERRUPTIONS.includes(interruption), `${text} is no step: the procedures are ${Object.keys(PROCEDURES)}`);
    return { name, dice, interruption };
  });
  const etcd = new Dice(`etcd ${founding.size}`).pick(etcdBuilds());
  return Fleet.test(t, { ...founding, etcd }, async (fleet) => {
    fleet.note(`steps: ${steps.map((step) => `${step.name}:${step.interruption}`)}`);
    for (const step of steps) {
      fleet.note(`${step.name}:${step.interruption} on ${fleet.members.length} machines`);
      await PROCEDURES[step.name](fleet, step);
      await fleet.settle();
    }
    assert.ok(fleet.ledger.counts.large > 0);
  });
}
