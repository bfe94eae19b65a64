// Receivers that fail, hang or misbehave, and what an operator does with their queues. One open node.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";

import { Webhook } from "standardwebhooks";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber, Server } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { ALLOW_LOOPBACK, Hook } from "./harness/hook.mjs";
import { accept, answerWith, hang, Receiver } from "./harness/receiver.mjs";

/** The limits of docs/webhooks.md. */
const [REQUESTS_MAX, ANSWER_BYTES_MAX] = [16, 1024];
const HOUR_MS = 3_600_000;
/** Keeps an event pending, with no attempt in flight. */
const postpone = answerWith(500, "later", { "retry-after": "3600" });

async function start(scope) {
  const server = await Server.start(scope, "node", { flags: [ALLOW_LOOPBACK] });
  /** A new hook whose receiver gives `answer`, with one event for the key `a`. */
  async function hookWithEvent(name, answer, ...flags) {
    const hook = await Hook.create({ scope, cli: server.cli }, name, { flags });
    hook.receiver.answer = answer;
    await server.put(`${name}/a`, "x");
    return hook;
  }
  return { scope, server, cli: server.cli, hookWithEvent };
}

describe("delivery", { concurrency: true }, async () => {
  const site = await start(Scope.of({ name: "delivery", after }));

  test("a hanging receiver holds up neither writes nor another hook", async () => {
    const [stuck, working] = await Promise.all(["stuck", "working"].map((name) => Hook.create(site, name, { bucket: "shared" })));
    let [open, openMax] = [0, 0];
    stuck.receiver.answer = (response) => {
      openMax = Math.max(openMax, ++open);
      response.on("close", () => open--);
    };
    // More than one key's outbox holds, and more than one page of deliveries.
    for (let number = 0; number < 120; number++) await site.server.put("shared/key", `${number}`);
    await working.delivered(120);
    await stuck.untilQueued("pending", 120);
    assert.equal(new Set((await stuck.json("deliveries", "--limit=1000")).map(({ id }) => id)).size, 120);
    assert.equal(openMax, REQUESTS_MAX);
    stuck.receiver.recover();
    await stuck.delivered(120);
  });

  test("a request without an answer times out, and is sent again", async () => {
    const hook = await site.hookWithEvent("silent", hang);
    await hook.untilRequests(1);
    hook.receiver.answer = accept;
    await hook.delivered(1);
  });

  test("retries back off, with the same id and body", async () => {
    const statuses = [500];
    const hook = await site.hookWithEvent("retried", (response) => response.writeHead(statuses.shift() ?? 404).end());
    await hook.untilRequests(2);
    await until("a retry is scheduled with twice the first delay", async () => {
      const { next_attempt_unix_ms, last_answer } = await hook.untilAttempted();
      return next_attempt_unix_ms - last_answer.unix_ms >= 2000;
    });
    hook.receiver.answer = answerWith(200);
    await hook.delivered(1);
    const [first, ...retries] = hook.receiver.requests;
    const last = retries.at(-1);
    assert.deepEqual([last.headers["webhook-id"], last.body], [first.headers["webhook-id"], first.body]);
    assert(last.headers["webhook-timestamp"] > first.headers["webhook-timestamp"], "each attempt is signed anew");
    assert.equal(await site.server.metric('hook_attempts_total{hook="retried",result="failed"}'), retries.length);
    assert.equal(await site.server.metric('hook_attempts_total{hook="retried",result="delivered"}'), 1);
  });

  test("Retry-After takes seconds or a date, up to a day", async () => {
    const cases = [["3600", 1], [new Date(Date.now() + 2 * HOUR_MS).toUTCString(), 2], ["9999999999", 24], ["soon", 0], ["-1", 0]];
    await Promise.all(cases.map(async ([value, hours], index) => {
      const hook = await site.hookWithEvent(`after-${index}`, answerWith(500, "", { "retry-after": value }));
      const { next_attempt_unix_ms, last_answer } = await hook.untilAttempted();
      assert.equal(Math.round((next_attempt_unix_ms - last_answer.unix_ms) / HOUR_MS), hours, value);
      hook.receiver.answer = accept;
      await hook.run("replay", "--pending");
      await hook.delivered(1);
    }));
  });

  test("429 with Retry-After also pauses the hook's other events", async () => {
    const hook = await site.hookWithEvent("paused", answerWith(429, "", { "retry-after": "3600" }));
    const witness = await Hook.create(site, "witness", { bucket: "paused" });
    await hook.untilAttempted();
    await site.server.put("paused/b", "x");
    await hook.untilQueued("pending", 2);
    await witness.delivered(1);
    assert.equal(hook.receiver.requests.length, 1);
  });

  test("a paused hook resumes", async () => {
    const hook = await site.hookWithEvent("resumed", answerWith(429, "", { "retry-after": "1" }));
    await hook.untilAttempted();
    hook.receiver.answer = accept;
    await site.server.put("resumed/b", "x");
    await hook.delivered(2);
  });

  test("a redirect is a failure, and is not followed", async () => {
    const target = await Receiver.start(site.scope);
    const hook = await site.hookWithEvent("moved", answerWith(307, "", { location: target.url }));
    assert.equal((await hook.untilAttempted()).last_answer.status, 307);
    const { status, stdout } = await site.cli.attempt("hook", "test", "moved", "--json");
    assert.deepEqual([status, JSON.parse(stdout).status, target.requests], [1, 307, []]);
  });

  test("a response that never ends is cut off, and its status counts", async () => {
    let isCut = false;
    const endless = (status) => (response) => {
      const timer = setInterval(() => response.write("x".repeat(16_384)), 20);
      response.writeHead(status).on("close", () => {
        clearInterval(timer);
        isCut = true;
      });
    };
    const hook = await site.hookWithEvent("endless", endless(500));
    const { status, text } = (await hook.untilAttempted()).last_answer;
    assert.deepEqual([status, text], [500, "x".repeat(ANSWER_BYTES_MAX)]);
    await until("the node closes the connection", () => isCut);
    hook.receiver.answer = endless(200);
    await hook.delivered(1);
  });

  test("an answer that is not HTTP is explained, and escape codes never reach the terminal", async () => {
    const hook = await site.hookWithEvent("garbled", (response) => response.socket.end("not HTTP\r\n\r\n"));
    const { status, text } = (await hook.untilAttempted()).last_answer;
    assert(status === 0 && text !== "", `${status} ${text}`);
    hook.receiver.answer = answerWith(500, Buffer.from("\x1b[2Jcleared\xff", "latin1"));
    const { stdout, stderr } = await site.cli.attempt("hook", "test", "garbled");
    assert.match(stdout + stderr, /cleared/);
    assert(!(stdout + stderr).includes("\x1b"));
  });

  test("failed deliveries are kept until they are replayed or discarded", async () => {
    const hook = await site.hookWithEvent("failing", answerWith(500, "no database"), "--retry-for=1s");
    await forEachNumber(3, (number) => site.server.put(`failing/${number}`, "x"));
    await hook.untilQueued("failed", 4);
    await hook.untilQueued("pending", 0);
    const [first, discarded, ...others] = await hook.json("deliveries", "--failed");
    assert.deepEqual([first.kind, first.bucket, first.last_answer.status, first.last_answer.text], ["created", "failing", 500, "no database"]);
    const age = () => site.server.metric('hook_oldest_event_seconds{hook="failing",state="failed"}');
    await until("the metric shows a failed event", async () => (await age()) >= 1);

    hook.receiver.answer = accept;
    assert.deepEqual([await hook.json("discard", discarded.id), await hook.json("replay", first.id)], [{ count: 1 }, { count: 1 }]);
    await hook.delivered(1);
    assert.deepEqual(await hook.json("replay", "--failed"), { count: 2 });
    assert.deepEqual((await hook.delivered(3)).map(({ id }) => id).sort(), [first, ...others].map(({ id }) => id).sort());
    await hook.untilQueued("failed", 0);
    await until("the metric shows no failed event", async () => !(await age()));
  });

  test("a corrected URL gets the queued events, under the same secret", async () => {
    const hook = await site.hookWithEvent("corrected", postpone);
    const [{ id }, { secret }] = [await hook.untilAttempted(), hook];
    assert.equal((await hook.status()).oldest.id, id);
    const age = () => site.server.metric('hook_oldest_event_seconds{hook="corrected",state="pending"}');
    await until("the metric shows a pending event", async () => (await age()) >= 1);
    hook.receiver = await Receiver.start(site.scope);
    await hook.set();
    await hook.run("replay", id);
    await hook.delivered(1);
    const [{ body, headers }] = hook.receiver.requests;
    assert.equal(new Webhook(secret).verify(body, headers).id, id);
    await until("the metric shows no pending event", async () => !(await age()));
  });

  test("a disabled hook records nothing, but empties its queue", async () => {
    const hook = await site.hookWithEvent("disabled", postpone);
    await hook.untilAttempted();
    await hook.run("disable");
    await hook.set();
    await site.server.put("disabled/a", "unseen");
    hook.receiver.answer = accept;
    await hook.run("replay", "--pending");
    await hook.delivered(1);
    await hook.run("enable");
    await site.server.object("DELETE", "disabled/a");
    await hook.assertDelivers({ a: "created deleted" });
  });

  test("a new hook of a deleted one's name has neither its queue nor its secret", async () => {
    const old = await site.hookWithEvent("deleted", postpone);
    await old.untilAttempted();
    await old.run("delete");
    assert.equal(await old.status(), undefined);
    await site.server.put("deleted/a", "unseen");
    const hook = await site.hookWithEvent("deleted", accept);
    await hook.assertDelivers({ a: "replaced" });
    assert.notEqual(hook.secret, old.secret);
    assert.equal(old.receiver.requests.length, 1);
  });
});
