// "Download all" of a folder link.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { MIB } from "../harness/server.mjs";
import { digest, extracted, FolderLinks } from "./folder-links.mjs";

const FILES = {
  "notes.txt": "notes",
  "empty.txt": "",
  "film.mp4": randomBytes(2.5 * MIB),
  "Résumé 日本語 🎉.pdf": "résumé",
  "<b> & 100% #1?.txt": "odd",
  ".hidden": "hidden",
  "day 1/morning/a.jpg": "a",
  "nothing here/": "",
};

test("a folder link's archive", async (t) => {
  const links = await FolderLinks.start(t);
  await links.fill("Tríp", { "": "", ...FILES });
  await links.fill("Tríp 2", { "private.txt": "private" });
  const { url } = await links.share("Tríp");

  await t.test("has exactly the folder's files, subfolders and empty folders", async () => {
    assert.deepEqual(await links.download(url), extracted(FILES));
    assert.deepEqual(await links.download(`${url}day%201/`), extracted({ "morning/a.jpg": "a" }));
    assert.deepEqual(await links.download(`${url}nothing%20here/`), {});
  });

  await t.test("is marked as made on Unix, without which Info-ZIP misreads names that are not ASCII", async () => {
    const archive = Buffer.from(await (await fetch(`${url}?download`)).arrayBuffer());
    const modes = new Set();
    for (let at = archive.readUInt32LE(archive.length - 6); archive.readUInt32LE(at) === 0x02014b50; ) {
      modes.add(`system ${archive[at + 5]}, mode ${archive.readUInt16LE(at + 40).toString(8)}`);
      at += 46 + archive.readUInt16LE(at + 28) + archive.readUInt16LE(at + 30) + archive.readUInt16LE(at + 32);
    }
    assert.deepEqual([...modes].sort(), ["system 3, mode 100644", "system 3, mode 40755"]);
  });

  await t.test("is an attachment with the folder's name, which no shared cache keeps", async () => {
    const headersOf = async (query) => (await fetch(url + query, { method: "HEAD" })).headers;
    const headers = await headersOf("?download");
    assert.equal(headers.get("content-type"), "application/zip");
    assert.match(decodeURIComponent(headers.get("content-disposition")), /^attachment;.*Tríp\.zip$/);
    assert.match(headers.get("cache-control"), /no-store|private/);
    assert.match((await headersOf("?download=all.zip")).get("content-disposition"), /all\.zip/);
  });

  await t.test("keeps every file whose key is not a portable path", async () => {
    const names = ["Meeting 10:30.txt", "1:a", "2:a", "x:", "C:/boot", "a\\b", "a_b", "..\\..\\up", "d//e", "d/e", "/root", "m", "m/x", "full/"];
    await links.fill("odd", Object.fromEntries(names.map((name) => [name, name])));
    const found = await links.download((await links.share("odd")).url);
    assert.deepEqual(names.filter((name) => !Object.values(found).includes(digest(name))), []);
    assert.equal(found["Meeting 10_30.txt"], digest("Meeting 10:30.txt"));
  });

  await t.test("is refused to a link that does not list, or opens only one picture size", async () => {
    const signed = (await links.ann.signer("users/ann/")).folderUrl("users/ann/Tríp/");
    const unlisted = await links.share("Tríp", { list: false });
    const resized = await links.share("Tríp", { width: 100 });
    for (const refused of [signed, unlisted.url, resized.url]) {
      const response = await fetch(`${refused}?download`);
      assert.deepEqual([response.status, (await response.json()).code], [403, "forbidden"]);
    }
  });
});
