// A file is picked from the disk, its tab is closed at half of the upload, and it is picked again in another: the rest is sent,
// and all comes back into a file. In between it is told as unfinished; another one is discarded. With Playwright's browsers and with Puppeteer's.
import { randomBytes } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

const CHUNKS = 48;
/** The 16 that may have been in flight, and a few hedged ones. */
const SENT_AGAIN_MAX = 20;

/** `openTab` answers with a page that has the package. */
export async function closedTab({ openTab, facts, note }) {
  const folder = await mkdtemp(join(tmpdir(), "holdfast-"));
  const path = join(folder, "film.webm");
  const withFile = async (work, name) => {
    const tab = await openTab();
    try {
      const input = await tab.$("input");
      await (input.setInputFiles ?? input.uploadFile).call(input, path);
      return await tab.evaluate(work, { endpoints: facts.endpoints, key: `${facts.run}/${name}` });
    } finally {
      await tab.close();
    }
  };
  try {
    await writeFile(path, randomBytes(CHUNKS << 20));
    await withFile(putHalf, "half");
    await withFile(putHalf, "discarded");
    await withFile(discard, "discarded");
    const sent = await withFile(putAndSave, "half");
    if (sent === 0 || sent > CHUNKS / 2 + SENT_AGAIN_MAX) throw new Error(`${sent} of ${CHUNKS} chunks were sent`);
    const anew = await withFile(putAndSave, "discarded");
    if (anew < CHUNKS) throw new Error(`of one that was discarded only ${anew} chunks were sent`);
    note(`${sent} of ${CHUNKS} chunks were sent after the tab was closed`);
  } finally {
    await rm(folder, { recursive: true });
  }
}

async function putHalf({ endpoints, key }) {
  const [file] = document.querySelector("input").files;
  const store = new holdfast.Store({ bucket: "e2e", endpoints });
  const { send } = XMLHttpRequest.prototype;
  const requests = [];
  XMLHttpRequest.prototype.send = function (body) {
    requests.push(new Promise((resolve) => this.addEventListener("loadend", resolve)));
    send.call(this, body);
  };
  await new Promise((resolve, reject) => {
    // Paused, or it might be done before the tab is gone.
    const onProgress = ({ loaded }) => loaded >= file.size / 2 && resolve(put.pause());
    const put = store.put(key, file, { onProgress });
    put.catch(reject);
  });
  if ((await store.unfinished()).some((one) => one.key === key)) throw new Error("a put under way is told as unfinished");
  // A chunk that came after it was discarded would begin it anew.
  for (const request of requests) await request;
  // Progress is noted once a second. This timer follows the note's, and the read follows its write.
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  await store.unfinished();
}

async function discard({ endpoints, key }) {
  const store = new holdfast.Store({ bucket: "e2e", endpoints });
  // The browser takes a moment to see that the tab is gone.
  let told = await store.unfinished();
  for (const until = Date.now() + 60_000; told.length < 2 && Date.now() < until; told = await store.unfinished()) {
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  const [{ file, loaded }, [picked]] = [told[0] ?? {}, document.querySelector("input").files];
  const isSame = ["name", "size", "lastModified", "type"].every((field) => file?.[field] === picked[field]);
  if (told.length !== 2 || told[0].key !== key || !isSame || !(loaded > 0 && loaded < file.size)) throw new Error(JSON.stringify(told));
  if ((await new holdfast.Store({ bucket: "other", endpoints }).unfinished()).length > 0) throw new Error("told of another bucket");
  await told[0].discard();
  if ((await store.unfinished()).length !== 1) throw new Error("one of two is discarded, and not one is left");
}

async function putAndSave({ endpoints, key }) {
  const [file] = document.querySelector("input").files;
  const { open } = XMLHttpRequest.prototype;
  let sent = 0;
  XMLHttpRequest.prototype.open = function (method, url) {
    sent += url.endsWith("Chunks/Write") ? 1 : 0;
    open.call(this, method, url);
  };
  const store = new holdfast.Store({ bucket: "e2e", endpoints });
  await store.put(key, file);
  if ((await store.unfinished()).length > 0) throw new Error("it is stored, and told as unfinished");
  // WebKitGTK has no private file system, so there the object is saved into a stream.
  const handle = await (await navigator.storage?.getDirectory())?.getFileHandle("half", { create: true });
  const parts = [];
  await store.saveTo(key, handle ?? new WritableStream({ write: (part) => void parts.push(part) }));
  const saved = handle ? await handle.getFile() : new Blob(parts);
  const [before, after] = await Promise.all([file, saved].map(async (blob) => new Uint32Array(await blob.arrayBuffer())));
  if (after.length !== before.length || after.some((word, at) => word !== before[at])) throw new Error("it came back changed");
  return sent;
}
