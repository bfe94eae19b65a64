// The id that makes a write idempotent.

import { randomBytes } from "node:crypto";

/** A UUIDv7 of now. */
export function operationId() {
  const id = randomBytes(16);
  id.writeUIntBE(Date.now(), 0, 6);
  [id[6], id[8]] = [0x70, 0x80];
  return id;
}
