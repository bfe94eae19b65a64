import assert from "node:assert/strict";
import { test } from "node:test";

import Uppy from "@uppy/core";

import type { BaseStore } from "./store.js";
import { Holdfast } from "./uppy.js";

const NAME = "My cat.jpg";

/** The key after `onBeforeFileAdded` has set `name` and `metaName`, and the user has entered `edited`. */
async function keyOf(data: Blob, { name = NAME, metaName = NAME, edited = "" }): Promise<string | undefined> {
  const keys: string[] = [];
  const store = { put: async (key: string) => keys.push(key) } as unknown as BaseStore;
  const uppy = new Uppy({ onBeforeFileAdded: (file) => ({ ...file, name, meta: { ...file.meta, name: metaName } }) }).use(Holdfast, { store });
  const id = uppy.addFile({ name: NAME, data, meta: { relativePath: `/trip/${NAME}` } });
  uppy.setFileMeta(id, edited ? { name: edited } : {});
  await uppy.upload();
  uppy.destroy();
  return keys[0];
}

test("Uppy's default key has the name that was changed", async () => {
  const file = new File(["x"], NAME);
  for (const data of [file, new Blob(["x"])]) {
    for (const name of [NAME, "new.jpg", `1-${NAME}`, "My_cat.jpg"]) {
      for (const change of [{ name }, { metaName: name }, { edited: name }]) {
        assert.equal(await keyOf(data, change), `trip/${name}`, JSON.stringify(change));
      }
    }
    assert.equal(await keyOf(data, { name: "new.jpg", edited: "mine.jpg" }), "trip/mine.jpg");
  }
  assert.equal(await keyOf(file, { name: "my cat.jpg" }), "trip/my cat.jpg");
});
