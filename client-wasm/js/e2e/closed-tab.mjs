// A file is picked from the disk, its tab is closed at half of the upload, and it is picked again in another: the rest is sent,
// and all comes back into a file. With Playwright's browsers and with Puppeteer's.
import { randomBytes } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

const CHUNKS = 48;
/** Those that were under way, and perhaps as many hedged ones. */
const SENT_AGAIN_MAX = 12;

/** `openTab` answers with a page that has the package. */
export async function checkClosedTab(openTab, facts) {
  const folder = await mkdtemp(join(tmpdir(), "holdfast-"));
  const path = join(folder, "film.webm");
  const withFile = async (work) => {
    const tab = await openTab();
    try {
      const input = await tab.$("input");
      await (input.setInputFiles ?? input.uploadFile).call(input, path);
      return await tab.evaluate(work, facts);
    } finally {
      await tab.close();
    }
  };
  try {
    await writeFile(path, randomBytes(CHUNKS << 20));
    await withFile(putHalf);
    const sent = await withFile(putAndSave);
    if (sent === 0 || sent > CHUNKS / 2 + SENT_AGAIN_MAX) throw new Error(`${sent} of ${CHUNKS} chunks were sent`);
    return { sent };
  } finally {
    await rm(folder, { recursive: true });
  }
}

function putHalf({ endpoints, run }) {
  const [file] = document.querySelector("input").files;
  return new Promise((resolve, reject) => {
    // Paused, or it might be done before the tab is gone.
    const onProgress = ({ loaded }) => loaded >= file.size / 2 && resolve(put.pause());
    const put = new holdfast.Store({ bucket: "e2e", endpoints }).put(`${run}/half`, file, { onProgress });
    put.catch(reject);
  });
}

async function putAndSave({ endpoints, run }) {
  const [file] = document.querySelector("input").files;
  const { open } = XMLHttpRequest.prototype;
  let sent = 0;
  XMLHttpRequest.prototype.open = function (method, url) {
    sent += url.endsWith("Chunks/Write") ? 1 : 0;
    open.call(this, method, url);
  };
  const store = new holdfast.Store({ bucket: "e2e", endpoints });
  await store.put(`${run}/half`, file);
  const handle = await (await navigator.storage.getDirectory()).getFileHandle("half", { create: true });
  await store.saveTo(`${run}/half`, handle);
  const [before, after] = await Promise.all([file, await handle.getFile()].map(async (blob) => new Uint32Array(await blob.arrayBuffer())));
  if (after.length !== before.length || after.some((word, at) => word !== before[at])) throw new Error("it came back changed");
  return sent;
}
