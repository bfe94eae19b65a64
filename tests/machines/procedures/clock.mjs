// The wall clock of Holdfast's processes, which starts years in the past and later jumps to the present.
//
// `clock.c` does not reach etcd, a Go program, which would refuse certificates from the future. Those from the past are valid by
// both clocks. So this cannot cover the expiry of etcd's certificates (10 years) or of the CA, a jump of etcd's clock, or long uptime.

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** `holdfast init` issues the client port's certificates for 825 days, from the day before. */
const CERTIFICATE_DAYS = 824;

export class Clock {
  #file;

  constructor(file, daysBehind) {
    this.#file = file;
    execFileSync("cc", ["-shared", "-fPIC", "-O2", "-o", `${file}.so`, fileURLToPath(new URL("clock.c", import.meta.url)), "-ldl"]);
    writeFileSync(file, "");
    this.set(daysBehind);
  }

  /** Running processes have mapped the file, and follow at once. */
  set(daysBehind) {
    this.daysBehind = daysBehind;
    writeFileSync(this.#file, Int32Array.of(daysBehind), { flag: "r+" });
  }

  /** Whether a client certificate that is issued by this clock has expired by the real one. */
  get issuesExpired() {
    return this.daysBehind >= CERTIFICATE_DAYS;
  }

  /** The shell command that puts later programs on this clock. */
  exports() {
    return `export LD_PRELOAD='${this.#file}.so' DAYS_BEHIND_FILE='${this.#file}'`;
  }
}
