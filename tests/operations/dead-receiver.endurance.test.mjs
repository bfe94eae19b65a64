// A hook with a backlog backs off as a whole, and a new event does not wait for that backlog.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber, Server } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { ALLOW_LOOPBACK, Hook } from "../hooks/harness/hook.mjs";
import { answerWith } from "../hooks/harness/receiver.mjs";

const EVENTS = 2000;

describe("a dead receiver", { concurrency: true }, () => {
  // One that answers may reject only some events, so it is offered each once.
  for (const [name, answer, offered] of [["hangs up", (response) => response.destroy(), 0], ["answers 500", answerWith(500), EVENTS]]) {
    test(name, async (t) => {
      const server = await Server.start(Scope.of(t), "node", { flags: [ALLOW_LOOPBACK] });
      const [hook, lone] = await Promise.all(["backlog", "lone"].map((name) => Hook.create(server, name)));
      const { receiver } = hook;
      for (const each of [hook, lone]) each.receiver.answer = answer;
      await forEachNumber(EVENTS, (number) => server.put(`backlog/${number}`, "x"));
      // The retries of a single event are the clock.
      await server.put("lone/k", "x");
      await lone.untilRequests(6);
      const attempts = receiver.requests.length;

      receiver.answer = (response) => {
        response.writeHead(204);
        setTimeout(() => response.end(), 50);
      };
      await until("deliveries resume", () => receiver.events.length > 0);
      await server.put("backlog/new", "x");
      const before = receiver.events.length;
      const position = (await hook.delivered(EVENTS + 1)).findIndex(({ data }) => data.key === "new") - before;
      const counts = `${attempts} attempts; the new event waited for ${position} of ${EVENTS - before}`;
      t.diagnostic(counts);
      assert(attempts < offered + 200 && position < EVENTS / 4, counts);
    });
  }
});
