// The tus requests of the floods. routes.mjs describes the fields.

import { BUCKET, OBJECT_BYTES_MAX } from "../harness/secured-node.mjs";
import { until } from "../harness/wait.mjs";
import { answers, BODY_TYPE, encodeMetadata, Sender, VERSION } from "../tus/harness/sender.mjs";
import { MIB } from "./accounts.mjs";

const FILE_NAME = "tus";

export function tusRoutes(node, { token, folder }) {
  // Anonymous callers cannot create uploads, so they flood an administrator's.
  const sender = new Sender({ url: node.url, token: token ?? node.adminKey, bucket: BUCKET, folder });
  const upsert = { "x-upsert": "true" };
  const creation = { ...upsert, "upload-length": OBJECT_BYTES_MAX, "upload-metadata": encodeMetadata(sender.metadataOf(FILE_NAME)) };
  const chunk = { "upload-offset": 0 };
  const large = { buffers: "request", largest: Buffer.alloc(3 * MIB) };
  const route = (method, headers, more) => ({
    name: `tus ${method}`,
    method,
    path: "/_tus",
    headers: { "tus-resumable": VERSION, ...BODY_TYPE, ...headers },
    ...more,
  });

  /** Earlier waves have moved their upload's offset, and may have used up the account's number of uploads. */
  const prepare = async () => {
    await node.cli.run("upload", "abort", sender.objectOf(FILE_NAME), "--all");
    // A node counts an upload that an operator has aborted until it has been idle for two seconds.
    let created;
    await until("the account may create an upload", async () => {
      created = await sender.post(FILE_NAME, OBJECT_BYTES_MAX, { headers: upsert });
      return !created.body.includes("unfinished uploads");
    });
    const { headers } = await answers(created, 201);
    return { path: new URL(headers.location).pathname };
  };

  return [
    route("OPTIONS"),
    route("POST", creation, large),
    route("PATCH", chunk, { ...large, prepare }),
    route("HEAD", {}, { prepare }),
    route("DELETE", {}, { prepare }),
  ];
}
