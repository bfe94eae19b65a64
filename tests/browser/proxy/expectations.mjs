// Assertions that several scenarios share.

import assert from "node:assert/strict";

/** Bytes on the link for each byte of payload, at most. */
const OVERHEAD_MAX = 1.15;
/** A call that fails "at once" may have a few requests in flight, such as its chunks. Retrying makes dozens. */
const REFUSED_REQUESTS_MAX = 6;

export function assertNoErrors(results) {
  const failed = results.filter(({ error }) => error !== undefined);
  assert(
    failed.length === 0,
    `${failed.length} of ${results.length} calls failed; ${failed[0]?.key}: ${failed[0]?.error}`,
  );
}

export function assertSameBytes(gets, puts) {
  assertNoErrors(gets);
  const digests = (results) => results.map(({ key, digest }) => [key, digest]);
  assert.deepEqual(digests(gets), digests(puts));
}

export function assertMonotonicProgress(results, files) {
  for (const [index, { key, progress }] of results.entries()) {
    const at = progress.findIndex((loaded, step) => loaded < progress[step - 1]);
    assert.equal(at, -1, `progress of ${key} went from ${progress[at - 1]} back to ${progress[at]}`);
    assert.equal(progress.at(-1), files[index].size, `progress of ${key} ended at ${progress.at(-1)}`);
  }
}

export function assertOverhead(ratio, max = OVERHEAD_MAX) {
  assert(ratio >= 1, `traffic bypassed the link: it carried ${ratio} x the payload`);
  assert(ratio <= max, `the link carried ${ratio.toFixed(3)} x the payload; the limit is ${max}`);
}

/** `attempt` resolves to an error message, which must name `status`. Counts requests instead of measuring time. */
export async function assertRefusedAtOnce(nginx, status, attempt) {
  // Background refreshes are left out: their number depends on timing.
  const refusals = () => nginx.count(new RegExp(`^${status} (?!.*/Topology )`));
  const before = await refusals();
  const message = await attempt();
  const count = (await refusals()) - before;
  assert.match(message ?? "the call succeeded", new RegExp(`\\b${status}\\b`));
  assert(count <= REFUSED_REQUESTS_MAX, `${count} requests were refused with ${status} before the call failed`);
}
