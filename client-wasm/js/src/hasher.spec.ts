import assert from "node:assert/strict";
import { test } from "node:test";

import { coreFromBase64 } from "./core-from-base64.js";
import { CoreHandle, loadCore } from "./core-host.js";
import type { WorkerReply, WorkerRequest } from "./hash-job.js";
import { Hasher } from "./hasher.js";
import { BUNDLED } from "./parts/bundled.js";

/** A worker whose messages the test sends, or loses. The real one runs in the browsers of `e2e/`. */
class HeldWorker extends EventTarget {
  readonly requests: WorkerRequest[] = [];
  isEnded = false;

  postMessage(message: WorkerRequest): void {
    this.requests.push(message);
  }

  terminate(): void {
    this.isEnded = true;
  }

  say(data: WorkerReply | null): void {
    this.dispatchEvent(new MessageEvent("message", { data }));
  }
}

test("a job whose message is lost gets no other's bytes, and does not wait for ever", async () => {
  await loadCore(coreFromBase64, BUNDLED.engine);
  const [worker, handle] = [new HeldWorker(), new CoreHandle(["http://127.0.0.1:1"])];
  const hasher = new Hasher(() => worker as unknown as Worker);
  const hash = (byte: number): ReturnType<Hasher["run"]> => hasher.run(handle, { kind: "chunk", index: 0 }, Uint8Array.of(byte));
  const { result } = await hash(2);
  worker.say(null);
  const [lost, answered] = [hash(1), hash(2)];
  worker.say({ ...worker.requests.at(-1)!, result });
  assert.deepEqual((await answered).bytes, Uint8Array.of(2));
  worker.dispatchEvent(new Event("error"));
  await assert.rejects(lost, { code: "unavailable" });
  assert.ok(worker.isEnded);
  assert.deepEqual((await hash(2)).result, result, "it goes on without");
});
