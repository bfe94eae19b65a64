// The ways to misuse a route. Each is a function of a route and the request's index, and gives what to send:
//
//   length   the announced Content-Length, if any
//   pieces   the bytes to send at full speed; a flood stops them at its limit, or once they are refused
//   next     "wait" with the body open, "trickle" the bytes of `rest`, "end" the body, "abort", or "end and abort"

const TIB = 2 ** 40;
/** At ten a second, these outlast any flood. */
const TRICKLED_BYTES = 1_000;

export const MISUSES = {
  /** Every other one has no Content-Length, so that only its content tells the size. */
  oversized: ({ oversized, filler }, index) => ({
    length: index % 2 === 0 ? TIB : undefined,
    pieces: endless(oversized, filler),
    next: "wait",
  }),

  "never-ending": ({ opening, filler }) => ({ pieces: endless(opening, filler), next: "wait" }),

  /** The node has to keep nearly all of the largest body. */
  slow: ({ largest }) => ({
    length: largest.length,
    pieces: [largest.subarray(0, -TRICKLED_BYTES)],
    next: "trickle",
    rest: largest.subarray(-TRICKLED_BYTES),
  }),

  /** In turn in the middle of the body, and between the body and the response. */
  abandoned: ({ valid, largest }, index) =>
    index % 2 === 0
      ? { length: largest.length, pieces: [largest.subarray(0, 100_000)], next: "abort" }
      : { length: valid.length, pieces: [valid], next: "end and abort" },

  unread: ({ valid }) => ({ length: valid.length, pieces: [valid], next: "end" }),
};

function* endless(opening, filler) {
  yield opening;
  for (;;) yield filler;
}
