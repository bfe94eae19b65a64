/** The script of the worker that hashes for a page. It is given the compiled core, and fetches nothing. */

import { CoreHandle, loadCore } from "./core-host.js";
import { __wbg_reset_state, Core, initSync } from "./generated/core.js";
import { perform, type WorkerReply, type WorkerRequest, type WorkerStart } from "./hash-job.js";

// The page hears of it as an error of the worker.
self.onmessageerror = () => {
  throw new Error("a message to the hash worker was lost");
};

self.onmessage = async ({ data: { module, endpoints } }: MessageEvent<WorkerStart>) => {
  await loadCore(() => Promise.resolve(module), { module: { __wbg_reset_state, Core, initSync } });
  const handle = new CoreHandle(endpoints);
  self.onmessage = ({ data: { id, job, bytes } }: MessageEvent<WorkerRequest>) => {
    let result: WorkerReply["result"];
    try {
      result = perform(handle, job, bytes);
    } catch {
      // An error would lose its class on the way: the page does the job again, and meets it there.
    }
    self.postMessage({ id, result, bytes } satisfies WorkerReply, { transfer: [bytes.buffer] });
  };
  self.postMessage(null);
};
