/** A bucket's settings, from the object that applications write to the text that nodes parse. */

import type { BucketConfig } from "./access-types.js";
import { check, record, text } from "./words.js";

/** Unknown names are passed on for the node to refuse: dropping a misspelt limit would widen access. */
export function configText(config: BucketConfig | string): string {
  if (typeof config !== "object" || config === null) {
    return text(config, "a config that is not an object");
  }
  const settings = { ...snakeCased(config), allow: eachSnakeCased(config.allow), expire: eachSnakeCased(config.expire) };
  return JSON.stringify(settings, (name, value: unknown) => {
    // JSON would turn NaN into null, and drop an undefined claim or filter, which widens its rule.
    const isDropped = name === "claims" || (name === "tags" && typeof value === "object")
      ? Object.values(record(value ?? {}, `the ${name}`)).includes(undefined)
      : name === "prefix" && value === undefined;
    check(!Number.isNaN(value) && !isDropped, `the config's ${name} has an undefined or NaN value`);
    return value;
  });
}

function eachSnakeCased(rules: readonly object[] | undefined): unknown {
  return Array.isArray(rules) ? rules.map(snakeCased) : rules;
}

function snakeCased(settings: object): object {
  return Object.fromEntries(Object.entries(record(settings, "a config or rule")).map(([name, value]) => [name.replace(/[A-Z]/g, "_$&").toLowerCase(), value]));
}
