import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { binary } from "./harness.mjs";
import { consoleUrl, initSecrets, scratch, startNode } from "./nodes.mjs";

test("the package and the console mark standbys", async (t) => {
  const { flag, token } = initSecrets();
  const source = await startNode(t, [flag, "--buckets=photos:download"]);
  const target = await startNode(t, [flag, "--buckets=local"]);
  const config = join(scratch, "mirror.toml");
  writeFileSync(join(scratch, "mirror.key"), token);
  writeFileSync(config, `from = { url = "${source.url}", token_file = "mirror.key" }\nto = { url = "${target.url}", token_file = "mirror.key" }`);
  await promisify(execFile)(binary, ["mirror", `--config=${config}`], { env: {} });

  const listed = await new Store({ endpoints: target.url, bucket: "photos", token }).buckets.list();
  assert.deepEqual(listed.map(({ name, standby }) => [name, standby]), [["local", undefined], ["photos", true]]);

  const tab = await openTab(t);
  await tab.step("the list of buckets shows the standby", async () => {
    await tab.page.goto(await consoleUrl(t, target.url));
    await tab.signIn(token);
    for (const name of [/photos Standby/, /local Private/]) await tab.page.getByRole("row", { name }).waitFor();
    await tab.review("standby-buckets");
  });
});
