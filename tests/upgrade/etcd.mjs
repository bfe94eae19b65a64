// A real single-member etcd on loopback.

import { freePort } from "../harness/ports.mjs";
import { untilServing } from "../harness/wait.mjs";

/** Resolves to the client URL. */
export async function startEtcd(scope) {
  const client = `http://127.0.0.1:${await freePort()}`;
  const peer = `http://127.0.0.1:${await freePort()}`;
  const program = scope.spawn("etcd", "etcd", [
    "--data-dir=etcd",
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ]);
  await untilServing(program, `${client}/health`);
  return client;
}
