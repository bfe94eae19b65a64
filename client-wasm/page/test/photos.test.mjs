// Thumbnails, sorting, the filter and archives, on a secured node.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { unzipSync } from "fflate";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, initSecrets, startNode, until } from "./nodes.mjs";
import { landscape } from "./pictures.mjs";

const PLACES = ["alps", "bay", "canyon", "dunes", "fjord", "glacier", "harbour", "island", "lagoon", "mesa", "ridge"];
/** Keys under odd/, and their paths in an archive of that folder. */
const ODD_NAMES = {
  ".. /x": ".._/x",
  "..\\..\\y": ".._.._y",
  "/rooted": "_/rooted",
  "A.txt": "A.txt",
  "C:z": "C_z",
  "a.txt": "a (2).txt",
  b: "b",
  "b//c": "b (2)/_/c",
  "nul.txt": "_nul.txt",
  [`${"ü".repeat(200)}.txt`]: `${"ü".repeat(110)}.txt`,
};

test("photos on a secured node", async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const store = new Store({ endpoints: node.url, bucket: "photos", token });
  for (const [at, place] of PLACES.entries()) await store.put(`trip/${place}.jpg`, await landscape(at));
  await store.put("trip/sunrise.png", await landscape(20, "png"), { contentType: "application/octet-stream" });
  await store.put("trip/Valley.webp", await landscape(21, "webp"));
  await store.put("trip/web-page.jpg", "<html>");
  const movie = randomBytes(3 << 20);
  await store.put("trip/raw/movie.mp4", movie);
  await store.put("trip/plan.txt", "plan of the trip");
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Network.enable");
  /** @type {{ url: string, status: number, fromDiskCache?: boolean }[]} */
  let responses = [];
  /** @type {Set<string>} */
  const fromMemory = new Set();
  devtools.on("Network.requestServedFromCache", ({ requestId }) => fromMemory.add(requestId));
  devtools.on("Network.responseReceived", ({ requestId, response }) => {
    if (!response.fromDiskCache && !fromMemory.has(requestId)) responses.push(response);
  });
  /** @param {string} part */
  const fetched = (part) => responses.filter((each) => each.url.includes(part));
  const thumbnailsLoaded = () => until(async () => (await page.locator(".thumbnail .loaded").count()) === 13);
  /** @param {string[]} names */
  const startsWith = (...names) =>
    until(async () => isDeepStrictEqual((await page.locator("bdi").allInnerTexts()).slice(0, names.length), names));
  const archive = async () => {
    const [download] = await Promise.all([page.waitForEvent("download"), tab.confirm("Download")]);
    return { name: download.suggestedFilename(), files: unzipSync(readFileSync(await download.path())) };
  };

  await t.test("the embedded script is compressed and immutable", async () => {
    const script = /src="(_console\/v-\w+\/console\.js)"/.exec(await (await fetch(node.url)).text())?.[1];
    const texts = new Set();
    for (const encoding of ["br", "gzip", "identity"]) {
      const response = await fetch(`${node.url}/${script}`, { headers: { "accept-encoding": encoding } });
      assert.equal(response.headers.get("content-encoding") ?? "identity", encoding);
      assert.match(response.headers.get("cache-control") ?? "", /immutable/);
      texts.add(await response.text());
    }
    assert.equal(texts.size, 1);
  });

  await tab.step("thumbnails need one signing call, and a reload fetches none again", async () => {
    await page.goto(`${url}#/files/photos?prefix=trip/`);
    await tab.signIn(token);
    await tab.click("Thumbnails");
    await thumbnailsLoaded();
    await until(() => fetched("web-page.jpg")[0]?.status === 400);
    await tab.file("web-page.jpg").locator("img").waitFor({ state: "detached" });
    // Not exactly one, because a slow request is hedged.
    assert([1, 2, 3].includes(fetched("/CreateSigner").length));
    assert.deepEqual(fetched("Access/Sign"), []);
    assert.equal(new Set(fetched("/o/").map((each) => each.url)).size, 14);
    assert.deepEqual(fetched("/o/"), fetched("width=200"));
    const first = fetched("alps.jpg")[0]?.url;
    responses = [];
    await page.reload();
    await thumbnailsLoaded();
    // All URLs change at midnight UTC.
    if (fetched("alps.jpg").every((each) => each.url === first)) {
      assert.deepEqual(fetched("/o/").filter(({ status }) => status !== 400), []);
    }
    await tab.review("thumbnails");
  });

  await tab.step("the keyboard moves in two dimensions, and a preview is resized", async () => {
    await page.locator("[role=grid]:focus").waitFor();
    await tab.press("ArrowDown", "ArrowRight", "ArrowUp", "ArrowRight", "ArrowRight", "ArrowLeft", "Enter");
    const preview = page.getByAltText("bay.jpg");
    await until(() => preview.evaluate((/** @type {HTMLImageElement} */ image) => image.naturalWidth === 800));
    await thumbnailsLoaded();
    await tab.review("thumbnails-details");
    await tab.press("Escape");
    await tab.field("Select all").check();
    await tab.sees("16 selected");
    await tab.field("Select all").uncheck();
    await tab.field("Select bay.jpg").click();
    await tab.review("thumbnails-selected");
    const [download] = await Promise.all([page.waitForEvent("download"), tab.click("Download selection")]);
    assert.equal(download.suggestedFilename(), "bay.jpg");
    await tab.field("Select bay.jpg").click();
  });

  await tab.step("a replaced picture gets a new thumbnail", async () => {
    const { version } = await store.put("trip/alps.jpg", await landscape(30));
    await tab.file("alps.jpg").locator(`.loaded[srcset*="${version}"]`).waitFor();
  });

  await tab.step("the menu and the headings sort, and the filter ignores case", async () => {
    await tab.field("Sort").selectOption("Newest first");
    await startsWith("raw", "alps.jpg", "plan.txt");
    await tab.click("List");
    await page.getByRole("columnheader", { name: "Modified" }).click();
    await startsWith("raw", "bay.jpg", "canyon.jpg");
    await tab.field("Sort").selectOption("Smallest first");
    await startsWith("raw", "web-page.jpg", "plan.txt");
    await page.getByRole("columnheader", { name: "Size" }).click();
    await startsWith("raw", "sunrise.png");
    await page.getByRole("columnheader", { name: "Name" }).click();
    await tab.field("Search names").fill("AL");
    await tab.sees("0 folders, 2 files");
    await startsWith("alps.jpg", "Valley.webp");
    await tab.field("Search names").fill("trip");
    await tab.sees("No matches");
    await tab.field("Search names").fill("");
  });

  await tab.step("files and folders download as one archive, which can be cancelled", async () => {
    for (const name of ["raw", "plan.txt"]) await tab.field(`Select ${name}`).click();
    let downloads = 0;
    page.on("download", () => downloads++);
    await page.route("**/holdfast.v1.Objects/Get*", () => undefined);
    await tab.click("Download selection");
    await tab.sees("2 files, 3 MiB");
    await tab.click("Download");
    await page.getByRole("progressbar").waitFor();
    await tab.review("archive");
    await tab.confirm("Cancel");
    await page.unrouteAll({ behavior: "ignoreErrors" });
    await tab.click("Download selection");
    const { name, files } = await archive();
    assert.deepEqual([name, downloads, ...Object.keys(files)], ["trip.zip", 1, "raw/movie.mp4", "plan.txt"]);
    assert(movie.equals(files["raw/movie.mp4"] ?? Buffer.of()));
  });

  await tab.step("a file that cannot be read fails the archive by name", async () => {
    await tab.click("Download selection");
    await tab.sees("2 files, 3 MiB");
    await store.delete("trip/raw/movie.mp4");
    await tab.click("Download");
    await page.getByRole("alert").getByText("trip/raw/movie.mp4").waitFor();
    await tab.confirm("Cancel");
  });

  await tab.step("odd keys get safe and distinct paths", async () => {
    await store.putMany(Object.keys(ODD_NAMES).map((key) => ({ key: `odd/${key}`, body: key })));
    await store.putMany(["odd/empty/", "odd/zero"].map((key) => ({ key, body: "" })));
    await tab.click("photos", "link");
    await tab.field("Select odd").click();
    await tab.click("Download selection");
    await tab.sees("8 files will be renamed");
    const { name, files } = await archive();
    assert.equal(name, "odd.zip");
    assert.deepEqual(Object.fromEntries(Object.entries(files).map(([path, bytes]) => [path, `${Buffer.from(bytes)}`])), {
      ...Object.fromEntries(Object.entries(ODD_NAMES).map(([key, path]) => [`odd/${path}`, key])),
      "odd/empty/": "",
      "odd/zero": "",
    });
  });
});
