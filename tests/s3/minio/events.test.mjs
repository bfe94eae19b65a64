// `mc watch`, `mc mirror --watch` and `mc event`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { forEachNumber } from "../../harness/server.mjs";
import { full } from "../../harness/settings.mjs";
import { until } from "../../harness/wait.mjs";
import { records, Store } from "./stores.mjs";

const ODD_KEYS = ["a b+c", "100%", "d/x%2Fy +z", "größe/猫", 'q?&="#'];
const BURST = full ? 900 : 150;
const ARN = "arn:minio:sqs::PRIMARY:webhook";

test("events", async (t) => {
  const deliveries = [];
  const receiver = createServer(async (request, response) => {
    deliveries.push({ ...(await json(request)), authorization: request.headers.authorization });
    response.end();
  }).listen(0, "127.0.0.1");
  await once(receiver, "listening");
  t.after(() => receiver.close().closeAllConnections());
  const store = await Store.start(t, {
    MINIO_NOTIFY_WEBHOOK_ENABLE_PRIMARY: "on",
    MINIO_NOTIFY_WEBHOOK_ENDPOINT_PRIMARY: `http://127.0.0.1:${receiver.address().port}/events`,
    MINIO_NOTIFY_WEBHOOK_AUTH_TOKEN_PRIMARY: "token",
  });
  await store.run("mc mb s/watched s/source s/copy s/one s/two");
  const change = async (method, name, body) => assert.match(await store.outcome("owner", `${method} /${name.replace(/[^/]+/g, encodeURIComponent)}`, { body }), /^20/);
  const put = (name, body = name) => change("PUT", name, body);
  const remove = (name) => change("DELETE", name);
  function follow(t, command) {
    const program = store.spawn(`exec ${command} --json`);
    t.after(() => program.kill());
    return () => records(program.stdout);
  }

  await t.test("mc watch reports each change that its filters select", async (t) => {
    const [all, some, everywhere] = ["s/watched", "s/watched --events put --prefix in/ --suffix .jpg", "s"].map((words) => {
      const printed = follow(t, `mc watch ${words}`);
      return () => printed().map(({ events }) => `${events.type} ${events.path.split("/watched/")[1]}`);
    });
    await until("all listen", () => put("watched/in/probe.jpg").then(() => [all, some, everywhere].every((seen) => seen().length > 0)));
    const [keys, expected] = [[...ODD_KEYS, "in/a.jpg", "in/a.png", "out/a.jpg"], []];
    for (const [action, type, names] of [[put, "Created:Put", keys], [remove, "Removed:Delete", keys], [put, "Created:Put", ["in/last.jpg"]]]) {
      for (const key of names) await action(`watched/${key}`);
      if (action === put && names === keys) await store.run("mc tag set s/watched/in/a.jpg scanned=yes");
      expected.push(...names.map((key) => `s3:Object${type} ${key}`));
      const selected = expected.filter((line) => /Put in.*jpg/.test(line));
      for (const [seen, lines] of [[all, expected], [some, selected], [everywhere, expected]]) {
        await converges(() => seen().filter((line) => !line.includes("probe")).sort(), lines.toSorted());
      }
    }
  });

  await t.test("mc mirror --watch follows a burst, odd keys, rewrites and deletes", async (t) => {
    const contents = async (bucket) => (await store.wire().send("GET", `/${bucket}`)).body.match(/<(Key|ETag)>[^<]*/g);
    const mirrored = async () => converges(() => contents("copy"), await contents("source"));
    await put("source/before");
    const printed = follow(t, "mc mirror --watch --overwrite --remove s/source s/copy");
    await mirrored();
    await until("it listens", () => put("source/probe").then(() => printed().some((line) => line.eventType)));
    const keys = [...ODD_KEYS, ...Array.from({ length: BURST }, (_, number) => `burst/${number}`)];
    await forEachNumber(keys.length, (at) => put(`source/${keys[at]}`));
    await mirrored();
    await put("source/before", "rewritten");
    for (const key of ODD_KEYS) await remove(`source/${key}`);
    await store.run("mc rm --recursive --force s/source/burst/");
    await mirrored();
  });

  await t.test("mc event sends two buckets' events to the environment's webhook", async () => {
    const delivered = () => [...new Set(deliveries.map(({ EventName, Key }) => `${EventName} ${Key}`))].sort();
    const rules = async (bucket) => (await store.json(`mc event ls s/${bucket}`)).map(({ arn, prefix, suffix }) => [arn, prefix, suffix]);
    const script = `mc event add --ignore-existing s/one ${ARN}; mc event add --ignore-existing s/two ${ARN} --event put --prefix in/ --suffix .jpg`;
    await store.run(script);
    await store.restart();
    await store.run(script);
    assert.deepEqual([await rules("one"), await rules("two")], [[[ARN, "", ""]], [[ARN, "in/", ".jpg"]]]);

    for (const name of ["two/in/a.png", "two/out/a.jpg", "two/in/a.jpg", "one/d/a b+"]) await put(name);
    const expected = ["s3:ObjectCreated:Put one/d/a b+", "s3:ObjectCreated:Put two/in/a.jpg"];
    await converges(delivered, expected);
    for (const name of ["two/in/a.jpg", "one/d/a b+"]) await remove(name);
    expected.push("s3:ObjectRemoved:Delete one/d/a b+");
    await converges(delivered, expected);

    await store.run("mc event rm s/one --force");
    for (const name of ["one/unheard", "two/in/b.jpg"]) await put(name);
    await converges(delivered, [...expected, "s3:ObjectCreated:Put two/in/b.jpg"].sort());
    await store.run(`mc event rm s/two ${ARN} --event put --prefix in/ --suffix .jpg`);
    assert.deepEqual([await rules("one"), await rules("two")], [[], []]);
    for (const { authorization, EventName, Key, Records: [{ eventName, s3 }] } of deliveries) {
      const key = decodeURIComponent(s3.object.key.replaceAll("+", " "));
      assert.deepEqual([authorization, eventName, `${s3.bucket.name}/${key}`], ["Bearer token", EventName, Key]);
    }
  });

  await t.test("a wildcard at the open end of a filter is dropped, and any other is refused", async () => {
    await store.run(`mc event add s/one ${ARN} --event put --prefix 'up/*' --suffix '*.jpg'`);
    assert.deepEqual((await store.json("mc event ls s/one")).map(({ prefix, suffix }) => [prefix, suffix]), [["up/", ".jpg"]]);
    await store.refuses(`mc event add s/two ${ARN} --event put --prefix 'users/*/in/'`, /may only end its prefix/);
  });

  await t.test("an unknown target is refused by name", () => store.refuses("mc event add s/one arn:minio:sqs::ABSENT:webhook", /ABSENT/));
});

/** Waits until `read` gives `expected`, and shows the difference if it never does. */
function converges(read, expected) {
  return until("they are equal", async () => isDeepStrictEqual(await read(), expected), 60_000).catch(async () => assert.deepEqual(await read(), expected));
}
