import { Store } from "holdfast";

/**
 * Puts and gets a small object, and one large enough to start the hash worker.
 * @param {string} endpoints
 */
export async function roundTrip(endpoints) {
  const store = new Store({ bucket: "demo", endpoints });
  for (const size of [100, 5 << 20]) {
    const key = crypto.randomUUID();
    const sent = new Uint8Array(size).map((_, index) => index % 251);
    await store.put(key, sent);
    const received = new Uint8Array(await (await store.get(key)).arrayBuffer());
    if (received.length !== size || received.some((byte, index) => byte !== sent[index])) {
      throw new Error(`the get of ${size} bytes returned other bytes`);
    }
  }
  return "ok";
}
