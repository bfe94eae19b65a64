// The three machines of docs/deployment.md, set up by its own commands, under load.

import { readFileSync } from "node:fs";

import { snippets } from "../docs/markdown.mjs";
import { until } from "../harness/wait.mjs";
import { Operator } from "./lab.mjs";
import { Load } from "./load.mjs";

const [INIT, SERVE, WAIT] = snippets("docs/deployment.md", "Three machines", ["sh", "sh", "sh", "text"]);

export const url = (name) => `https://${name}.example:7070`;

/** For `cluster rotate`. Like `scp`, it writes in place. */
export const DELIVER = `--deliver 'cp "$@" "\${HOST%.example}/$HOST/"'`;

export class Cluster extends Operator {
  machines = {};

  /** `flags` are for `serve`, and `initFlags` for `init`. */
  async start(flags = "", initFlags = "") {
    this.flags = `--join-delay-s=1 --wave=1024 --stop-grace-s=0 ${flags}`;
    await this.run(`${INIT.trim()} ${initFlags}`);
    for (const name of "abc") await this.install(name);
    this.printed = await this.run(WAIT);
    this.prelude = `${WAIT.split("\n")[0]} HOLDFAST_ENDPOINTS_ONLY=true`;
    this.load = new Load(this.scope, [..."abc"].map(url), this.credentials());
    return this;
  }

  /** The options of `https.request`, from `cluster/` as it is now. */
  credentials() {
    const [ca, key] = ["ca.pem", "admin.key"].map((name) => readFileSync(this.path(`cluster/${name}`), "utf8").trim());
    return { ca, headers: { authorization: `Bearer ${key}` } };
  }

  /** On a machine that has nothing. */
  async install(name) {
    await this.run(`rm -rf ${name}; mkdir ${name}; cp -r cluster/${name}.example ${name}/`);
    this.serve(name);
  }

  serve(name) {
    this.machines[name] = this.spawn(`cd ${name}; HOLDFAST_DATA_DIR=/dev/null exec nsenter --net=/run/netns/${name} ${SERVE.trim().replace("a.example", `${name}.example`)} ${this.flags}`);
  }

  kill(name, signal = "SIGKILL") {
    this.machines[name].kill(signal);
    return this.machines[name].exited;
  }

  etcdPid(name) {
    return Number(this.machines[name].stderr.match(/(?<=started etcd pid=)\d+/g).at(-1));
  }

  /** `members` has + for each healthy one, and - for the others. */
  untilEtcd(members) {
    return until(`etcd is ${members}`, async () => (await this.status()).etcd_members.map((it) => (it.healthy ? "+" : "-")).join("") === members);
  }

  untilHealthy(nodes) {
    return until(`${nodes} nodes hold everything`, async () => {
      const { partitions, nodes: all } = await this.status();
      return partitions.whole === 1024 && partitions.moving === 0 && all.filter((it) => it.registered && it.replica_of > 0).length === nodes;
    });
  }
}
