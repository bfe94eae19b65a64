// The third-party notices that every package with the server binary must contain.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Looks for a crate, vendored C code, and the console's npm and wasm dependencies. @param {string} folder */
export function assertNotices(folder) {
  const notices = readFileSync(join(folder, "THIRD-PARTY-NOTICES"), "utf8");
  for (const pattern of [/^tokio \d/m, /Jason Evans/, /^ring .*BoringSSL/m, /^react-dom$/m, /talc, Copyright/]) {
    assert(pattern.test(notices), `the notices lack ${pattern}`);
  }
  assert(!/^(proptest|holdfast-core) \d/m.test(notices), "the notices list a test dependency or a workspace crate");
}
