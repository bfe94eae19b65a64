// The application side of the scenarios. It runs in the browser, so it cannot refer to anything outside the function.

/** Defines the globals `store` and `app`. Calls of `app` run concurrently and return `{ key, digest }` or `{ key, error }`. */
export async function installPageApi(options) {
  const { Store } = await import("/app/dist/index.js");
  const store = new Store(options);

  function randomBytes(size) {
    const bytes = new Uint8Array(size);
    for (let at = 0; at < size; at += 65_536) crypto.getRandomValues(bytes.subarray(at, at + 65_536));
    return bytes;
  }

  async function sha256(bytes) {
    const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes));
    return Array.from(digest, (byte) => byte.toString(16).padStart(2, "0")).join("");
  }

  async function settle(key, call) {
    try {
      return { key, ...(await call()) };
    } catch (error) {
      return { key, error: `${error.code}: ${error.message}` };
    }
  }

  async function put({ key, size, ...putOptions }) {
    const bytes = randomBytes(size);
    const progress = [];
    await store.put(key, new File([bytes], key), { ...putOptions, onProgress: ({ loaded }) => progress.push(loaded) });
    return { digest: await sha256(bytes), progress };
  }

  async function read(response) {
    if (!response.ok) throw new Error(`status ${response.status}`);
    return { digest: await sha256(await response.arrayBuffer()) };
  }

  const plain = (key, init) => fetch(`${options.endpoints}/o/${options.bucket}/${key}`, init).then(read);
  const each = (call) => (files) => Promise.all(files.map((file) => settle(file.key, () => call(file))));
  globalThis.store = store;
  globalThis.app = {
    put: each(put),
    get: each(({ key }) => store.get(key).then(read)),
    getByUrl: each(async ({ key }) => read(await fetch(await store.url(key)))),
    plainPut: each(({ key, size }) => plain(key, { method: "PUT", body: new Blob([randomBytes(size)]) })),
    plainGet: each(({ key }) => plain(key)),
    putKeyAsText: each(({ key }) => store.put(key, key).then(() => ({}))),
    getText: each(async ({ key }) => ({ text: await (await store.get(key)).text() })),
  };
}

/** Calls `app[verb]` in `page`. JSON text crosses much faster than Playwright's own encoding of many objects. */
export async function call(page, verb, files) {
  const inPage = async ([name, json]) => JSON.stringify(await globalThis.app[name](JSON.parse(json)));
  return JSON.parse(await page.evaluate(inPage, [verb, JSON.stringify(files)]));
}
