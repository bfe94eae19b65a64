// Follows docs/kubernetes.md. Needs Helm, Kubernetes' programs, etcd, bubblewrap and promtool.

import assert from "node:assert/strict";
import { symlinkSync, writeFileSync } from "node:fs";
import { test } from "node:test";

import { ROOT, read, snippets } from "../docs/markdown.mjs";
import { until } from "../harness/wait.mjs";
import { enterLab, Operator } from "../machines/lab.mjs";
import { ControlPlane, ZONES } from "./control-plane.mjs";
import { startKubelet } from "./kubelet.mjs";

enterLab();

const steps = (heading) => snippets("docs/kubernetes.md", heading, ["sh"])[0];
const install = (values) => steps("Install").replace("replicas=3", `settings.join-delay-s=1,settings.wave=1024,${values}`);
const UPGRADE = "helm upgrade holdfast docs/deploy/chart --reuse-values --set";
const CLI = "kubectl exec holdfast-0 -- holdfast";
const HOST = "holdfast.storage.svc.cluster.local";

test("the chart lints, and refuses wrong values", async (t) => {
  const operator = new Operator(t);
  const chart = `${ROOT}/docs/deploy/chart --kube-version 1.30.0 --set image=x`;
  await operator.run(`helm lint --strict ${chart}; helm lint --strict ${chart},replicas=3,ingress.host=a,monitoring.tokenSecret=a,backup.claim=a,mirror.from=s3+https://a,mirror.tokenSecret=a`);
  writeFileSync(operator.path("values"), "settings: { copy-rate: 50000000, s3-presigned-v2: false }");
  assert.match(await operator.run(`helm template ${chart} -f values`), /COPY_RATE, value: "50000000".*V2, value: "false"/s);
  assert.match(await operator.run(`helm template ${chart},replicas=6,spread=zones --kube-version 1.35.0`), /HOLDFAST_ZONE/);
  assert.match(await operator.run(`helm template ${chart},replicas=6,settings.coding=4+2`), /HOLDFAST_CODING, value: "4\+2"/);
  await operator.run(`for limit in 4G 537M 1.5Gi 1Ti 524288Ki 4e9 4000000000; do helm template ${chart},resources.limits.memory=$limit; done`);
  assert.doesNotMatch(await operator.run(`helm template ${chart} --set=securityContext.{runAsUser,runAsGroup,fsGroup}=null`), /":7070/);
  for (const [values, reason] of Object.entries({
    "image=": /set image/,
    "replica=3": /replica.* not allowed/,
    "backup.kepp=3": /kepp.* not allowed/,
    "settings.data-dir=/a": /data-dir/,
    "buckets={Photos}": /buckets.*pattern/,
    "replicas=2": /1, or 3 or more/,
    "replicas=5,settings.coding=4+2": /6 or more replicas/,
    "replicas=6,settings.coding=5+1": /must be 4\+2/,
    "replicas=3,settings.coding=2+1": /accept-one-disk/,
    "replicas=3,resources.limits.memory=0.5Gi": /768Mi/,
    "resources.limits.memory=536M": /512Mi/,
    "resources.limits.memory=4GB": /memory.*pattern/,
    "global.storageClass=a": /would have no effect/,
    "securityContext.runAsUsr=1": /runAsUsr/,
    "securityContext.runAsUser=0": /needs runAsNonRoot=false/,
    "service.nodePort=30000": /need service.type/,
    "service.type=NodePort,service.loadBalancerClass=a": /need service.type=LoadBalancer/,
    "encryptionSecret=a,settings.encryption-key-command=b": /either encryptionSecret/,
    "extraEnv[0].name=HOLDFAST_DATA_DIR": /use settings/,
    "extraVolumes[0].name=data": /volume name data/,
    "podLabels.app\\.kubernetes\\.io/name=a": /select the pods/,
    "replicas=4,spread=zones": /needs Kubernetes 1.35/,
    "okToStopSeconds=9": /no other to wait for/,
    "etcdSecret=a": /one pod has no etcd/,
    "encryptionSecret=true": /encryptionSecret.*string/,
    "ingress.class=a": /need ingress.host/,
    "monitoring.labels.a=b": /needs monitoring.tokenSecret/,
    "backup.tokenSecret=a": /needs backup.claim/,
    "backup.claim=a,backup.keep=3": /need backup.tokenSecret/,
    "mirror.from=https://a": /needs mirror.tokenSecret/,
    "mirror.args={--overwrite}": /args.*pattern/,
  })) {
    await operator.assertRefused(`helm template ${chart} --set '${values}'`, reason);
  }
  for (const name of JSON.parse(read("docs/deploy/chart/values.schema.json")).properties.settings.propertyNames.enum) {
    assert(read("docs/settings.md").includes(`\`${name}\``), `${name} is no setting`);
  }
});

test("it takes the global values that Rancher adds to every install", async (t) => {
  const render = `helm template app ${ROOT}/docs/deploy/chart --kube-version 1.30.0 --set=image=x,global.cattle.clusterId=local`;
  assert.match(await new Operator(t).run(render), /kind: StatefulSet/);
});

test("as a subchart, it takes global values and can be turned off", async (t) => {
  const operator = new Operator(t);
  await operator.run(`mkdir -p app/charts; cp -rL ${ROOT}/docs/deploy/chart app/charts/holdfast
    echo '{ apiVersion: v2, name: app, version: 1.0.0 }' > app/Chart.yaml`);
  const render = "helm template app --kube-version 1.30.0 --set 'global.other=a,global.imagePullSecrets={pull}'";
  assert.match(await operator.run(`${render} --set=holdfast.{enabled=true,image=x}`), /imagePullSecrets: \[\{"name":"pull"\}\]/);
  const disabled = await operator.run(`${render} --set=holdfast.{enabled=false,backup.claim=a,monitoring.tokenSecret=a,mirror.from=https://a}`);
  assert.equal(disabled.trim(), "");
});

test("a platform's values reach every object, and a pod runs with them", async (t) => {
  const plane = await startPlane(t);
  const values = `holdfast docs/deploy/chart -f ${ROOT}/tests/kubernetes/platform-values.yaml`;
  await plane.run(`${steps("Encryption")}\nkubectl create priorityclass high --value=9; kubectl create serviceaccount keys`);
  const created = await plane.run(`helm template ${values} --kube-version 1.30.0 \
    --set 'backup.claim=a,mirror.from=https://a,mirror.tokenSecret=a,initContainers[0].name=tools,initContainers[0].image=x' |
    kubectl create --dry-run=server --validate=strict -f - -o jsonpath='{@}{"\\n"}'`);
  const objects = created.trim().split("\n").map((line) => JSON.parse(line));
  const specOf = (kind) => objects.find((object) => object.kind === kind).spec;
  const nodes = specOf("StatefulSet").template;
  for (const { metadata, spec } of [nodes, specOf("Deployment").template, specOf("CronJob").jobTemplate.spec.template]) {
    assert.deepEqual([metadata.labels.team, spec.priorityClassName, spec.serviceAccountName], ["files", "high", "keys"]);
    assert.deepEqual([spec.securityContext.runAsUser, spec.securityContext.runAsNonRoot], [1000680000, true]);
    assert.deepEqual([spec.containers[0].imagePullPolicy, spec.containers[0].securityContext.privileged], ["Never", false]);
    assert(spec.affinity.nodeAffinity);
  }
  assert.deepEqual([nodes.spec.terminationGracePeriodSeconds, nodes.spec.initContainers[0].name], [95, "tools"]);
  const { type, ports, externalTrafficPolicy } = specOf("Service");
  assert.deepEqual([type, externalTrafficPolicy], ["LoadBalancer", "Local"]);
  assert.deepEqual(ports, [{ name: "client", protocol: "TCP", port: 9000, targetPort: 7070, nodePort: 30900 }]);
  assert.deepEqual(created.match(/(?<=\/\/store\.storage\.svc\.cluster\.local:)\d+/g), ["9000", "9000"]);
  const { rules, tls } = specOf("Ingress");
  for (const hosts of [rules.map(({ host }) => host), tls[0].hosts]) assert.deepEqual(hosts, ["files.example", "*.files.example"]);

  await plane.run(`helm install ${values}; kubectl rollout status statefulset/store`);
  assert.match(await plane.run("kubectl exec store-0 -- holdfast cluster status"), /encrypted at rest: 1 of 1/);
});

test("one pod grows into three, and keeps its secrets and objects", async (t) => {
  const plane = await startPlane(t);
  await plane.run(`${install("replicas=1")}\necho meow | ${CLI} put photos/cat`);
  await plane.assertRefused("kubectl run plain --image=x", /violates PodSecurity "restricted/);
  await plane.run(steps("Grow one pod into three"));
  await assertServes(plane, 3);
  await plane.assertRefused(`${UPGRADE} replicas=1`, /cannot become one pod/);

  const secrets = () => Promise.all(["holdfast", "holdfast-etcd"].map((name) => plane.secret(name)));
  const before = await secrets();
  await plane.run(steps("Upgrade the pods"));
  await assertServes(plane, 3);
  // Helm can return while the StatefulSet still terminates, and an install would then adopt it.
  await plane.run("helm uninstall holdfast --cascade foreground --wait; kubectl wait --for=delete statefulset/holdfast --timeout=5m");
  await plane.run(install("replicas=3"));
  // Three pods each for the upgrade and the uninstall, and none has waited in vain.
  assert.deepEqual(plane.preStops.map(({ status, stderr }) => [status, stderr]), Array(6).fill([0, ""]));
  assert.deepEqual(await secrets(), before);
  await assertServes(plane, 3);
  await plane.run(`${steps("Secrets")}\nkubectl rollout status statefulset/holdfast`);
  assert.notDeepEqual(await secrets(), before);

  await plane.run(`${UPGRADE} replicas=4`);
  await assertServes(plane, 4);
  await plane.assertRefused(`kubectl delete secret holdfast; ${UPGRADE} replicas=4`, /their Secret is gone/);
});

test("a cluster over zones with given secrets is monitored, backed up and repaired", async (t) => {
  const plane = await startPlane(t);
  await plane.run(`holdfast init own --host=${HOST} --host=holdfast-{0..2}.holdfast-nodes.storage.svc.cluster.local
    kubectl create secret generic tls --from-file={tls.crt=own/cert,tls.key=own/key,ca.crt=own/ca}.pem
    kubectl create secret generic holdfast --from-literal={root-user,root-password,cluster-secret}=$(openssl rand -hex 32)
    ${install("replicas=3,spread=zones,existingSecret=holdfast,tlsSecret=tls,ingress.host=files.example,ingress.tlsSecret=tls")}
    echo meow | ${CLI} put photos/cat
    kubectl wait pdb/holdfast --for=jsonpath={.status.disruptionsAllowed}=1`);
  assert.deepEqual((await plane.call("pods")).items.map((pod) => ZONES[pod.spec.nodeName]).sort(), ["east", "north", "west"]);

  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  await plane.call("persistentvolumeclaims", "POST", { metadata: { name: "backups" }, spec: claim });
  const [backup, restore] = snippets("docs/kubernetes.md", "Monitoring and backups", ["sh", "sh"]);
  await plane.run(`${backup}\n${CLI} rm photos/cat\n${restore}`);

  const [{ scheme, tlsConfig, authorization }] = JSON.parse(await plane.run("kubectl get podmonitor holdfast -o jsonpath={.spec.podMetricsEndpoints}"));
  const token = (await plane.secret(authorization.credentials.name))[authorization.credentials.key];
  const metrics = await plane.run(`curl -fsS --cacert own/ca.pem --oauth2-bearer ${token} ${scheme}://${tlsConfig.serverName}:7070/metrics`);
  for (const name of ['backup_timestamp_seconds{bucket=""}', "etcd_member_up{member=", "etcd_certificate_expiry_timestamp_seconds ", "partitions_at_risk{loss="]) {
    assert(metrics.includes(`\nholdfast_${name}`), name);
  }
  assert.match(await plane.run("kubectl get prometheusrule holdfast -o jsonpath={.spec} > rules; promtool check rules rules"), /\d\d rules found/);

  await plane.run(steps("Replace a volume"));
  await assertServes(plane, 3);
  await plane.run("kubectl create -n default --dry-run=server -f docs/deploy/kubernetes.yml");
});

test("a release mirrors another, is scraped, and is promoted", async (t) => {
  const plane = await startPlane(t);
  const [first, source] = ["kubectl exec first-holdfast-0 -- holdfast", `first-${HOST}`];
  const [follow, promote] = snippets("docs/disaster-recovery.md", "On Kubernetes", ["sh", "sh"]);
  await plane.run(`holdfast init own --host=${source} --host=first-holdfast-0.first-holdfast-nodes.storage.svc.cluster.local
    kubectl create secret generic tls --from-file={tls.crt=own/cert,tls.key=own/key,ca.crt=own/ca}.pem
    helm install first docs/deploy/chart --set 'image=x,tlsSecret=tls,buckets={photos}'
    helm install holdfast docs/deploy/chart --set image=x,existingSecret=first-holdfast,monitoring.tokenSecret=a,mirror.caSecret=tls
    kubectl rollout status statefulset
    until getent hosts ${HOST}; do sleep 1; done
    echo meow | ${first} put photos/cat
    ${first} key create mirror --role backup > mirror.key
    ${follow.replace("a.example", source)}
    until ${CLI} stat photos/cat; do sleep 1; done`);

  const { selector, podMetricsEndpoints } = JSON.parse(await plane.run("kubectl get podmonitor holdfast-mirror -o jsonpath={.spec}"));
  const [pod] = (await plane.call(`pods?labelSelector=${Object.entries(selector.matchLabels).map((pair) => pair.join("="))}`)).items;
  const { containerPort } = pod.spec.containers[0].ports.find(({ name }) => name === podMetricsEndpoints[0].port);
  assert.match(await plane.run(`curl -fsS ${pod.status.podIP}:${containerPort}/metrics`), /^holdfast_mirror_lag_seconds\{bucket="photos"\} /m);

  await plane.run(`${promote}\n${CLI} cp photos/cat photos/copy`);
  await plane.assertRefused("kubectl get deployment holdfast-mirror", /NotFound/);
  assert.equal(await plane.run(`${CLI} get photos/copy`), "meow\n");
});

test("a pod is encrypted, and rotates its data key", async (t) => {
  const plane = await startPlane(t);
  await plane.run(`${steps("Encryption")}\n${install("encryptionSecret=holdfast-disk")}\necho meow | ${CLI} put photos/cat`);
  assert.match(await plane.run(`${CLI} cluster status`), /encrypted at rest: 1 of 1/);
  const [old, next] = [(await plane.secret("holdfast"))["cluster-secret"], "0123456789abcdef".repeat(4)];
  for (const [step, keys] of [[next, old], [next]].entries()) {
    writeFileSync(plane.path("secrets.toml"), `data-key = ${JSON.stringify(keys)}\npeer-secrets = ["${next}"]\nadmin-keys = []`);
    await plane.run(`kubectl create secret generic step-${step} --from-file=secrets.toml
      ${UPGRADE} secretsFileSecret=step-${step}; kubectl rollout status statefulset/holdfast`);
    assert.equal(JSON.parse(await plane.run(`${CLI} cluster data-key --json`)).nodes[0].data_keys.length, keys.length);
    assert.equal(await plane.run(`${CLI} get photos/cat`), "meow\n");
  }
});

async function startPlane(t) {
  const plane = await new ControlPlane(t).start();
  symlinkSync(`${ROOT}/docs`, plane.path("docs"));
  startKubelet(plane);
  return plane;
}

async function assertServes(plane, pods) {
  await plane.run(`${CLI} cluster wait --nodes ${pods} --timeout 2m`);
  await until("etcd has three members, and each partition three replicas", async () => {
    const { etcd_members, nodes } = JSON.parse(await plane.run(`${CLI} cluster status --json`));
    return etcd_members.filter((member) => member.healthy).length === 3 && nodes.reduce((sum, node) => sum + node.replica_of, 0) === 3 * 1024;
  });
  assert.equal(await plane.run(`kubectl exec holdfast-${pods - 1} -- holdfast get photos/cat`), "meow\n");
}
