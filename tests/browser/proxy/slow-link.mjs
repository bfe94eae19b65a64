// Scenarios on a shaped link. Durations are reported, never asserted.

import { randomBytes } from "node:crypto";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { full } from "../../harness/settings.mjs";
import { grpcPass, proxyPass, recipe } from "./configurations.mjs";
import { BUCKET, closedPort, deploy, sha256 } from "./deployment.mjs";
import { assertMonotonicProgress, assertNoErrors, assertOverhead, assertSameBytes } from "./expectations.mjs";
import { call } from "./page-api.mjs";

const PHONE_BITS_PER_SECOND = 2_000_000;
const OUTAGE_MS = 30_000;

export const scenarios = {
  photos: (test) => uploadAlbum(test, { advertise: closedPort }),
  "photos-node-killed": (test) => uploadAlbumWithFault(test, "SIGKILL", 20),
  // nginx keeps sending a third of the requests to a frozen node, which makes the whole album slow.
  "photos-node-frozen": (test) => uploadAlbumWithFault(test, "SIGSTOP", full ? 20 : 4),
  "cli-photos": (test) => uploadFolder(test),
  // The plain PUT of 3 MB needs a higher limit.
  "photos-against-fetch": (test) => uploadAgainstFetch(test, proxyPass("client_max_body_size 4m;")),
  "recipe-photos-against-fetch": (test) => uploadAgainstFetch(test, recipe("http")),
  "recipe-node-killed": (test) => uploadAlbumWithFault(test, "SIGKILL", 20, { proxy: recipe("http") }),
  "recipe-node-frozen": (test) => uploadAlbumWithFault(test, "SIGSTOP", 20, { proxy: recipe("http") }),
  "cli-node-killed": (test) => uploadFolder(test, "SIGKILL"),
  "cli-node-frozen": (test) => uploadFolder(test, "SIGSTOP"),
  "slow-downlink": downloadAlbum,
  "200-kbit": (test) => uploadAlbum(test, {}, [{ key: "photo", size: 1_000_000 }], 200_000),
  "offline-reset": (test) => uploadAcrossOutage(test, resetConnections),
  "offline-silent": (test) => uploadAcrossOutage(test, deliverNothing),
};

function album(photoCount = 20) {
  const photos = Array.from({ length: photoCount }, (_, index) => ({ key: `photo-${index}.jpg`, size: 800_000 }));
  return [...photos, { key: "clip.mp4", size: 3_000_000 }];
}

const payloadBytes = (files) => files.reduce((sum, { size }) => sum + size, 0);

async function measure(test, label, direction, files, transfer) {
  const started = performance.now();
  let results;
  let seconds;
  const bytes = await direction.count(async () => {
    results = await transfer();
    seconds = (performance.now() - started) / 1000;
  });
  const overhead = bytes / payloadBytes(files);
  test.note(`${label}: ${bytes} bytes, ${overhead.toFixed(3)} x payload, ${seconds.toFixed(1)} s`);
  return { results, seconds, overhead };
}

async function upload(test, { link, assertStored }, page, files) {
  const measured = await measure(test, "put", link.up, files, () => call(page, "put", files));
  await assertStored(measured.results);
  assertMonotonicProgress(measured.results, files);
  return measured;
}

async function uploadAlbum(test, settings, files = album(), bitsPerSecond = PHONE_BITS_PER_SECOND) {
  const deployment = await deploy(test, settings);
  const page = await deployment.openApp();
  deployment.link.up.bitsPerSecond = bitsPerSecond;
  const { overhead, seconds } = await upload(test, deployment, page, files);
  assertOverhead(overhead);
  return { link: deployment.link, page, seconds };
}

/** Injects `fault` when half of the bytes have crossed. Lost requests must be resent, so overhead has no limit. */
async function uploadWithFault(test, files, fault, settings) {
  const deployment = await deploy(test, settings);
  const page = await deployment.openApp();
  deployment.link.up.bitsPerSecond = PHONE_BITS_PER_SECOND;
  const injected = deployment.link.up.after(payloadBytes(files) / 2).then(() => fault(deployment));
  const [{ overhead }] = await Promise.all([upload(test, deployment, page, files), injected]);
  assertOverhead(overhead, Infinity);
}

function uploadAlbumWithFault(test, signal, photoCount, settings) {
  return uploadWithFault(test, album(photoCount), ({ nodes }) => nodes[1].signal(signal), settings);
}

function uploadAcrossOutage(test, outage) {
  return uploadWithFault(test, [{ key: "photo", size: 900_000 }], outage);
}

async function resetConnections({ link }) {
  link.disconnect();
  await sleep(OUTAGE_MS);
  link.reconnect();
}

async function deliverNothing({ link }) {
  link.up.bitsPerSecond = 0;
  link.down.bitsPerSecond = 0;
  await sleep(OUTAGE_MS);
  link.up.bitsPerSecond = PHONE_BITS_PER_SECOND;
  link.down.bitsPerSecond = Infinity;
}

async function compareWithFetch(test, seconds, direction, transfer) {
  const plain = await measure(test, "plain fetch", direction, album(), transfer);
  assertNoErrors(plain.results);
  test.note(`time: ${(seconds / plain.seconds).toFixed(3)} x plain fetch`);
}

async function uploadAgainstFetch(test, proxy) {
  const { link, page, seconds } = await uploadAlbum(test, { proxy });
  await compareWithFetch(test, seconds, link.up, () => call(page, "plainPut", album()));
}

async function downloadAlbum(test) {
  const { link, nodes, openApp } = await deploy(test);
  const files = album();
  const puts = [];
  for (const { key, size } of files) {
    const body = randomBytes(size);
    await fetch(`${nodes[0].url}/o/${BUCKET}/${key}`, { method: "PUT", body });
    puts.push({ key, digest: sha256(body) });
  }
  const page = await openApp();
  link.down.bitsPerSecond = PHONE_BITS_PER_SECOND;
  const { results, overhead, seconds } = await measure(test, "get", link.down, files, () => call(page, "get", files));
  assertSameBytes(results, puts);
  assertOverhead(overhead);
  await compareWithFetch(test, seconds, link.down, () => call(page, "plainGet", files));
}

/** `signal`, if given, is sent to a node halfway. */
async function uploadFolder(test, signal) {
  const { link, nodes, cli, assertStored } = await deploy(test, { proxy: grpcPass() });
  const folder = join(test.scope.folder, "album");
  await mkdir(folder);
  const expected = [];
  for (const { key, size } of album()) {
    const bytes = randomBytes(size);
    await writeFile(join(folder, key), bytes);
    expected.push({ key, digest: sha256(bytes) });
  }
  link.up.bitsPerSecond = PHONE_BITS_PER_SECOND;
  const injected = signal && link.up.after(payloadBytes(album()) / 2).then(() => nodes[1].signal(signal));
  const put = () => cli().run("put", "-r", folder, `${BUCKET}/`);
  const [{ overhead }] = await Promise.all([measure(test, "put -r", link.up, album(), put), injected]);
  await assertStored(expected);
  assertOverhead(overhead, signal && Infinity);
}
