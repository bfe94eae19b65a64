// A proxy that demands a token: calls without it fail at once, and the Store option `headers` supplies it.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

import { documentedTokenCheck, grpcPass, proxyPass, recipe } from "./configurations.mjs";
import { BUCKET, deploy } from "./deployment.mjs";
import { assertRefusedAtOnce, assertSameBytes } from "./expectations.mjs";
import { call } from "./page-api.mjs";

const HEADERS = { authorization: "Bearer example-token" };
const FILES = [10, 800_000, 3_000_000].map((size) => ({ key: `size-${size}`, size }));

export const scenarios = {
  "recipe-unauthorized": async (test) => requireToken(test, recipe("http", await documentedTokenCheck()), false),

  async "cli-unauthorized"(test) {
    const deployment = await deploy(test, { proxy: grpcPass("return 401;") });
    const cli = deployment.cli();
    const name = `${BUCKET}/key`;
    const commands = [
      ["get", name],
      ["ls", `${BUCKET}/`],
      ["rm", name],
      ["cluster", "status"],
    ];
    for (const { size } of FILES) commands.push(["put", name, await cli.file(randomBytes(size))]);
    for (const command of commands) {
      await assertRefusedAtOnce(deployment.nginx, 401, async () => {
        const { status, stderr } = await cli.attempt(...command);
        assert.notEqual(status, 0);
        return stderr;
      });
    }
  },
};

export const variants = {
  unauthorized: async (test) => requireToken(test, proxyPass(await documentedTokenCheck()), true),
};

async function requireToken(test, proxy, sameOrigin) {
  const { nginx, openApp, assertStored } = await deploy(test, { proxy });
  const anonymous = await openApp({ sameOrigin });
  for (const [verb, file] of [["get", FILES[0]], ...FILES.map((each) => ["put", each])]) {
    await assertRefusedAtOnce(nginx, 401, async () => (await call(anonymous, verb, [file]))[0].error);
  }
  const authorized = await openApp({ sameOrigin, headers: HEADERS });
  const puts = await call(authorized, "put", FILES);
  await assertStored(puts);
  assertSameBytes(await call(authorized, "get", FILES), puts);
}
