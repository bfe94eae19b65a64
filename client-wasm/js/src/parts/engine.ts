/** The part that comes with the wasm core: its bindings, and the code that performs its decisions. */

export { Batcher } from "../batcher.js";
export { Call } from "../call.js";
export { Fetcher } from "../fetcher.js";
export { FlowQueue } from "../flow-queue.js";
export { __wbg_reset_state, Core, initSync } from "../generated/core.js";
