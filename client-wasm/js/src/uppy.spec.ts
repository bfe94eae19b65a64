import assert from "node:assert/strict";
import { test } from "node:test";

import Uppy from "@uppy/core";

import type { StoreError } from "./errors.js";
import type { BaseStore } from "./store.js";
import { TestBed } from "./test-bed.js";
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

test("an undefined put option erases no default", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  await store.put("taken", "old");
  const putOptions = () => ({ ifNoneMatch: undefined, ifMatch: undefined, contentType: undefined }) as never;
  const uppy = new Uppy().use(Holdfast, { store, putOptions });
  context.after(() => uppy.destroy());
  const taken = uppy.addFile({ name: "taken", data: new Blob(["new"]) });
  uppy.addFile({ name: "free", type: "text/x-kept", data: new Blob(["new"]) });
  await uppy.upload();
  assert.equal(await (await store.get("taken")).text(), "old");
  assert.match(uppy.getFile(taken).error ?? "", /already exists/);
  assert.equal((await store.head("free"))?.contentType, "text/x-kept");
});

test("one user's file is never sent with the next user's token", async (context) => {
  const bed = await TestBed.start(context, 1);
  let token = "hfk_ann_secret";
  const store = await bed.warmStore({ token: () => token });
  const putOptions = async () => {
    token = "hfk_bob_secret";
    return {};
  };
  const uppy = new Uppy().use(Holdfast, { store, putOptions });
  context.after(() => uppy.destroy());
  const codes: string[] = [];
  uppy.on("upload-error", (_, error) => codes.push((error as StoreError).code));
  const id = uppy.addFile({ name: "diary", data: new Blob(["of ann"]) });
  await uppy.upload();
  await uppy.retryUpload(id);
  assert.deepEqual(codes, ["user-changed", "user-changed"]);
  assert.equal(bed.requests.length, 0);

  token = "hfk_ann_renewed";
  uppy.getPlugin("Holdfast")?.setOptions({ putOptions: {} });
  await uppy.retryUpload(id);
  assert.equal(await (await store.get("diary")).text(), "of ann");
});
