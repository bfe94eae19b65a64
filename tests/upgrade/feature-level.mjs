// What the cluster must refuse before its feature level rises, and what it must do and refuse afterwards.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { until, within } from "../harness/wait.mjs";
import { BUCKET } from "./version.mjs";

const HEADERS = { "cache-control": "max-age=60", "content-disposition": 'attachment; filename="a.bin"' };
/** One stored inline, one in chunks. */
const OBJECTS = [1_000, 3_000_000].map((size) => ({ key: `with-headers-${size}`, body: randomBytes(size) }));

export const CURRENT_LEVEL = 5;
export const JOIN_DELAY_S = 1;
/** Many times the join delay: a node that was going to be admitted would have been. */
const JOIN_WATCH_S = 15 * JOIN_DELAY_S;

const objectUrl = (node, key) => `${node.url}/o/${BUCKET}/${key}`;
const putWithHeaders = (node, { key, body }) => fetch(objectUrl(node, key), { method: "PUT", headers: HEADERS, body });
const levelAt = async (current, node) => (await current.cli([node]).status()).feature_level;

export async function checkLevel(current, upgradedNodes, expected) {
  for (const node of upgradedNodes) assert.equal(await levelAt(current, node), expected, `the feature level of ${node.name}`);
}

export async function checkLevelOne(current, upgradedNodes) {
  await checkLevel(current, upgradedNodes, 1);
  for (const node of upgradedNodes) {
    for (const object of OBJECTS) {
      const response = await putWithHeaders(node, object);
      assert.equal(response.status, 503);
      assert.match(await response.text(), /feature level/);
      assert.equal((await fetch(objectUrl(node, object.key), { method: "HEAD" })).status, 404);
    }
  }
}

export async function untilCurrentLevel(current, nodes) {
  for (const node of nodes) {
    await until(`${node.name} reports feature level ${CURRENT_LEVEL}`, async () => (await levelAt(current, node)) === CURRENT_LEVEL);
  }
}

export async function checkHeadersStored(nodes) {
  for (const node of nodes) {
    for (const object of OBJECTS) {
      const response = await putWithHeaders(node, object);
      assert.equal(response.status, 200, await response.text());
    }
    await checkHeadersServed(nodes);
  }
}

export async function checkHeadersServed(nodes) {
  for (const node of nodes) {
    for (const { key, body } of OBJECTS) {
      const response = await fetch(objectUrl(node, key));
      for (const [name, value] of Object.entries(HEADERS)) assert.equal(response.headers.get(name), value);
      assert(body.equals(Buffer.from(await response.arrayBuffer())), `${node.name} served different bytes of ${key}`);
    }
  }
}

/** Released clients must read records that have fields unknown to them. */
export async function checkNewRecordsReadable(released, nodes) {
  for (const { key, body } of OBJECTS) {
    assert(body.equals(await released.cli(nodes).get(`${BUCKET}/${key}`)));
    assert(body.equals(Buffer.from(await (await released.store(nodes).get(key)).arrayBuffer())));
  }
}

export async function checkFolderRefused(released, stoppedNode) {
  const program = stoppedNode.spawn(released.binary);
  assert.equal(await within(60_000, "the released binary on an upgraded folder", program.exited), 1);
  assert.match(program.stderr, /format \d+|feature level/);
}

/** The newcomer may exit or keep waiting, but must neither join nor serve `key`, an object that anyone may read. */
export async function checkJoinRefused(released, newcomer, cli, key = OBJECTS[0].key) {
  const program = newcomer.spawn(released.binary);
  for (let second = 0; second < JOIN_WATCH_S; second++) {
    await sleep(1_000);
    const status = await cli.status();
    assert.equal(status.nodes.filter(({ member }) => member).length, 3, "the released node became a member");
    assert.equal(status.feature_level, CURRENT_LEVEL);
  }
  const response = await fetch(objectUrl(newcomer, key)).catch(() => undefined);
  assert(!response?.ok, "the released node serves objects");
  console.log(`     its last log line: ${program.stderr.trimEnd().split("\n").at(-1)}`);
  await newcomer.stop();
}
