// A narrow right gives nothing beside it, on any front end.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { Issuer } from "../harness/issuer.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { decode, unframe } from "../limits/protobuf.mjs";
import { Cluster } from "./harness/cluster.mjs";
import { addPart, answers, assertAbsent, MIB, uploadParts } from "./harness/objects.mjs";
import { allow, policyOf } from "./harness/public.mjs";
import { FORBIDDEN, OK, rpc } from "./harness/rpc.mjs";
import { postForm, send, Wire } from "./harness/wire.mjs";

const DENIED = "403 AccessDenied";
const SECRETS = { Body: "meow", Metadata: { note: "secret" }, ContentDisposition: "inline; filename=secret", ContentType: "text/secret", Tagging: "tag=secret" };
const INBOX = 'object_acls = true\n[lock]\n[[allow]]\nprefix = "in/"\nanonymous = true\nverbs = ["create", "replace"]';
const TEAM = `trash = "30d"
[[allow]]
prefix = "own/"
verbs = ["create"]
[[allow]]
prefix = "own/"
owner = true
verbs = ["read", "delete", "history", "share"]
[[allow]]
prefix = "own/listed/"
verbs = ["list"]
[[allow]]
prefix = "all/"
verbs = ["read", "create", "share"]`;

const issuer = new Issuer();

function open({ scope, urls }, bucket, token) {
  const store = new Store({ bucket, endpoints: urls, token });
  scope.defer(() => store.close());
  return store;
}

test("privacy", async (t) => {
  const [cluster, other] = await Promise.all([Cluster.start(t), Cluster.start(t, { nodes: 1 })]);
  const publish = async (Bucket, settings, statement) => {
    await cluster.sdk().putBucketPolicy({ Bucket: await cluster.setBucket(Bucket, settings), Policy: policyOf(statement) });
  };
  const [lister, stranger, writer] = await Promise.all([
    cluster.createKey("lister", "--verbs=list,history"),
    cluster.createKey("stranger", "--bucket=team", "--verbs=read"),
    cluster.createKey("writer", "--prefix=mine/"),
    cluster.setBucket("inbox", INBOX),
    publish("listed", "versioning = true", allow("ListBucket", "listed")),
    publish("readable", "[lock]", allow("GetObject", "readable/*")),
    ...[cluster, other].flatMap((each) => [each.setBucket("team", TEAM), issuer.register(each.cli)]),
  ]);
  await ofListings(t, cluster, lister);
  await ofPublicRules(t, cluster, [lister, stranger, writer]);
  await ofOwners(t, cluster, writer);
  await ofLinks(t, [cluster, other]);
});

async function ofListings(t, cluster, lister) {
  const [s3, [url], Bucket] = [cluster.sdk(), cluster.urls, "listed"];
  for (const Key of ["kitten", "kitten-gone"]) await s3.putObject({ Bucket, Key, ...SECRETS });
  await s3.deleteObject({ Bucket, Key: "kitten-gone" });
  const native = (name) => (key) => rpc(url, name, { bucket: Bucket }, bearer(key?.secretAccessKey));
  const ofS3 = (query) => (key) => (key ? new Wire(url, key).send("GET", `/${Bucket}?${query}`) : send("GET", `${url}/${Bucket}?${query}`));
  for (const [title, list] of Object.entries({
    HTTP: (key) => send("GET", `${url}/o/${Bucket}`, { headers: bearer(key?.secretAccessKey) }),
    ...Object.fromEntries(["Objects/List", "Versions/List", "Versions/ListTrash"].map((name) => [name, native(name)])),
    ListObjectsV2: ofS3("list-type=2&metadata=true"),
    ListObjectVersions: ofS3("versions&metadata=true"),
  })) {
    await t.test(`${title} lists metadata and owners only to a reader`, async () => {
      assert.match((await list(cluster.admin)).body, /secret/);
      for (const key of title.includes("Versions") ? [lister] : [lister, undefined]) {
        const { body } = await list(key);
        assert.match(body, /kitten/);
        assert.doesNotMatch(body, new RegExp(`secret|${cluster.admin.accessKeyId}`));
      }
    });
  }

  await t.test("so does a watch, in its listing and its changes", async () => {
    for (const [Key, token] of [["reader", cluster.admin.secretAccessKey], ["anonymous"]]) {
      for await (const { objects } of open(cluster, Bucket, token).watch("")) {
        for (const object of objects) assert.equal(JSON.stringify(object).includes("secret"), Key === "reader");
        if (objects.some(({ key }) => key === Key)) break;
        await s3.putObject({ Bucket, Key, ...SECRETS });
      }
    }
  });
}

/** Each of `keys` misses the objects by its verbs, its bucket or its prefix. */
async function ofPublicRules(t, cluster, keys) {
  const [s3, [url]] = [cluster.sdk(), cluster.urls];
  const wires = keys.map((key) => new Wire(url, key));

  await t.test("a public read shows no tags, ACL or lock", async () => {
    const { VersionId } = await s3.putObject({ Bucket: "readable", Key: "cat", Body: "meow", Tagging: "tag=secret", ObjectLockLegalHoldStatus: "ON" });
    for (const wire of [{ send: (method, path) => send(method, url + path) }, ...wires]) {
      for (const query of ["tagging", `tagging&versionId=${VersionId}`, "acl", "retention", "legal-hold"]) {
        await answers(wire.send("GET", `/readable/cat?${query}`), DENIED);
      }
      assert.doesNotMatch(Object.keys((await answers(wire.send("GET", "/readable/cat"), "200")).headers).join(), /tagging|object-lock/);
    }
    const native = [await answers(send("GET", `${url}/o/readable/cat`), "200"), await answers(rpc(url, "Objects/Head", { bucket: "readable", key: "cat" }), OK)];
    assert.doesNotMatch(JSON.stringify(native), /secret/);
  });

  for (const [Key, copy] of Object.entries({
    "mine/s3": (key) => answers(wires[2].send("PUT", `/readable/${key}`, { headers: { "x-amz-copy-source": "readable/cat" } }), "200"),
    "mine/native": (key) => open(cluster, "readable", keys[2].secretAccessKey).copy("cat", key),
  })) {
    await t.test(`nor does a copy to ${Key} bring the tags`, async () => {
      await copy(Key);
      assert.doesNotMatch((await answers(wires[2].send("GET", `/readable/${Key}?tagging`), "200")).body, /secret/);
    });
  }

  await t.test("a write that only an anonymous rule allows neither publishes nor locks", async () => {
    const lock = { "x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": "2199-01-01T00:00:00Z" };
    for (const wire of wires) {
      for (const headers of [{ "x-amz-acl": "public-read" }, lock, { "x-amz-object-lock-legal-hold": "ON" }]) {
        await answers(wire.send("PUT", "/inbox/in/new", { headers }), DENIED);
        await answers(wire.send("PUT", "/inbox/in/new", { headers: { ...headers, "x-amz-copy-source": "readable/cat" } }), DENIED);
        await answers(wire.send("POST", "/inbox/in/new?uploads", { headers }), DENIED);
        await answers(postForm(wire.form("inbox", { bucket: "inbox", key: "in/new", ...headers }, []), "meow"), DENIED);
      }
      await answers(wire.send("PUT", "/inbox/in/cat"), "200");
      await answers(wire.send("PUT", "/inbox/in/cat?acl", { headers: { "x-amz-acl": "public-read" } }), DENIED);
      await answers(wire.send("PUT", "/inbox/in/cat?legal-hold", { body: "<LegalHold><Status>ON</Status></LegalHold>" }), DENIED);
      await answers(rpc(url, "Versions/SetLock", { bucket: "inbox", key: "in/cat", legal_hold: 1 }, bearer(wire.credentials.secretAccessKey)), FORBIDDEN);
    }
    await assertAbsent(s3, { Bucket: "inbox", Key: "in/new" });
  });
}

async function ofOwners(t, cluster, writer) {
  const [ann, bob] = ["ann", "bob"].map((user) => open(cluster, "team", issuer.token(user)));

  await t.test("a multipart upload belongs to the key that completes it", async () => {
    const [s3, admin] = [cluster.sdk(0, { credentials: writer }), open(cluster, "team", cluster.admin.secretAccessKey)];
    for (const size of [1, MIB + 1]) {
      const upload = await uploadParts(cluster.sdk(), { Bucket: "team", Key: `mine/${size}` }, []);
      await addPart(s3, upload, 1, Buffer.alloc(size));
      await s3.completeMultipartUpload(upload);
      assert.equal((await admin.head(upload.Key)).owner, `key:${writer.accessKeyId}`);
    }
  });

  await t.test("under an owner's rule, a listing has only the caller's metadata", async () => {
    for (const [by, store] of Object.entries({ ann, bob })) await store.put(`own/listed/${by}`, "x", { metadata: { by } });
    assert.deepEqual((await ann.listPage("own/listed/")).objects.map(({ metadata }) => metadata.by), ["ann", undefined]);
  });

  const own = ["own/a", "own/both/a", "own/both/z", "own/z", "own/zoo/a"];
  for (const [store, keys] of [[ann, own], [bob, ["own/both/secret", "own/secret", "own/secrets/a", "own/zz-secret"]]]) {
    await Promise.all(keys.map((key) => store.put(key, "x").then(() => store.delete(key))));
  }

  await t.test("the trash has the caller's own files and folders, once each", async () => {
    for (const [delimiter, expected] of [[undefined, own], ["/", ["own/a", "own/both/", "own/z", "own/zoo/"]]]) {
      for (const pageSize of [1, 2, 3, 100]) {
        const names = [];
        for await (const { objects, prefixes } of ann.trash.list("own/", { delimiter, pageSize }).pages()) names.push(...objects.map(({ key }) => key), ...prefixes);
        assert.deepEqual(names.sort(), expected);
      }
    }
  });

  await t.test("its page tokens name no other user's file", async () => {
    const list = (values) => rpc(cluster.urls[0], "Versions/ListTrash", { bucket: "team", page_size: 1, ...values }, bearer(issuer.token("ann")));
    let page_token = "";
    do {
      const { body } = await answers(list({ prefix: "own/", page_token }), OK);
      page_token = decode(unframe(Buffer.from(body, "latin1"))[0]).get(3)?.toString() ?? "";
      assert.doesNotMatch([body, Buffer.from(page_token, "base64"), Buffer.from(page_token, "hex")].join(), /secret/);
    } while (page_token);
    await answers(list({ prefix: "" }), FORBIDDEN);
  });
}

async function ofLinks(t, clusters) {
  const sub = "4815162342";
  const stores = clusters.map((cluster) => open(cluster, "team", issuer.token(sub)));
  const contentOf = (url) => Buffer.from(url.match(/token=hf[sg]_([\w-]+)/)[1], "base64url");

  await t.test("what names a link's maker depends on the cluster's secrets", async () => {
    const [MAC_BYTES, MAKER] = [32, 7];
    const [here, there] = await Promise.all(stores.map(async (store) => {
      const info = await store.put("all/cat", "meow");
      const contents = [contentOf(await store.signedUrl(info.key)).subarray(MAC_BYTES), contentOf((await store.signer("all/")).url(info))];
      assert(!contents.join().includes(sub));
      return [(await store.shares.create(info)).id.slice(0, 8), ...contents.map((content) => decode(content).get(MAKER).toString("hex"))];
    }));
    assert.deepEqual(here.filter((maker) => there.includes(maker)), []);
  });

  await t.test("a URL that uploads, or rests on an owner's rule, does not spell out its maker", async () => {
    const urls = [await stores[0].signedUrl("all/new", { verbs: ["create"] }), await stores[0].signedUrl("own/cat"), (await stores[0].signer("own/")).url("own/cat")];
    assert.deepEqual(urls.map((url) => contentOf(url).includes(sub)), [false, false, false]);
  });
}
