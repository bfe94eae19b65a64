import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";

import { messageOf, refusal } from "./canned-replies.js";
import { CONTENT_TYPE, frame } from "./grpc-web.js";
import type { Watch } from "./inline.js";
import { encode, type Field, Message } from "./protobuf.js";
import { type Intercepted, TestBed, times, until } from "./test-bed.js";
import { UNLISTED } from "./watch-types.js";

const [LISTING, LISTED]: [Field, Field] = [[2, 1], [3, 1]];
const present = (...prefixes: string[]): Field => [4, encode(prefixes.map((prefix) => [2, prefix]))];
const reaches = (watch: Watch, status: string): Promise<void> => until(() => watch.getSnapshot().status === status);

/** The node's end of a stream. */
interface Served extends Intercepted {
  readonly prefixes: string[];
  /** Delivers a message byte by byte. */
  send(...fields: Field[]): Promise<void>;
  cut(): void;
}

async function start(context: TestContext, refuse: (request: Intercepted) => Response | undefined = () => undefined) {
  const bed = await TestBed.start(context);
  const streams: Served[] = [];
  const serve = async (request: Intercepted): Promise<Response> => {
    const prefixes = (await messageOf(request)).repeated(1).map((scope) => new Message(scope).text(2));
    return new Response(new ReadableStream({
      start(controller) {
        const send = async (...fields: Field[]): Promise<void> => {
          for (const byte of new Uint8Array(await frame([encode(fields)], () => 0).body.arrayBuffer())) {
            controller.enqueue(Uint8Array.of(byte));
          }
        };
        controller.enqueue(new Uint8Array(5));
        streams.push({ ...request, prefixes, send, cut: () => controller.close() });
      },
    }), { headers: { "content-type": CONTENT_TYPE } });
  };
  bed.intercept = (request) =>
    request.method === "Watch" ? refuse(request) ?? serve(request) : request.forward(request.url.replace("https:", "http:"));
  return {
    bed,
    stream: (at: number) => until(() => at < streams.length).then(() => streams[at] as Served),
    follow(watch: Watch): Watch {
      context.after(watch.subscribe(() => undefined));
      return watch;
    },
  };
}

test("a watch is lazy, fills progressively, survives a resubscription and closes after the last", async (context) => {
  const { bed, stream } = await start(context);
  const store = bed.store();
  store.watch("unused/").getSnapshot();
  const { subscribe, getSnapshot, getServerSnapshot } = store.watch("p/");
  assert.equal(getSnapshot(), getServerSnapshot());
  const first = subscribe(() => undefined);
  const { send, prefixes, signal, headers } = await stream(0);
  assert.deepEqual([prefixes, headers.get("grpc-timeout")], [["p/"], null]);
  await send(LISTING, present("a"));
  await until(() => getSnapshot().prefixes.length === 1);
  assert.equal(getSnapshot().status, "loading");
  assert.equal(store.watch("p/").getSnapshot(), getSnapshot());
  assert.throws(() => (getSnapshot().prefixes as string[]).pop(), TypeError);
  first();
  const listener = context.mock.fn();
  const second = subscribe(listener);
  await nextTurn();
  assert.deepEqual([signal?.aborted, listener.mock.callCount()], [false, 1]);
  second();
  await until(() => signal?.aborted === true);
  assert.equal(bed.requests.length, 1);
});

test("an iterator begins with the complete listing, and coalesces what it missed across a reconnect", async (context) => {
  const { bed, stream } = await start(context);
  const watch = bed.store().watch();
  const updates = watch[Symbol.asyncIterator]();
  const [initial, first] = [updates.next(), await stream(0)];
  await first.send(LISTING, present("a", "b"));
  await first.send(LISTED, present("\uFEFFc"));
  assert.equal((await initial).value.changes.length, 3);
  await first.send(present("brief"), [5, "\uFEFFc"]);
  first.cut();
  await reaches(watch, "reconnecting");
  assert.deepEqual(watch.getSnapshot().prefixes, ["a", "b", "brief"]);
  await (await stream(1)).send(LISTING, LISTED, present("b", "d"));
  assert.deepEqual((await updates.next()).value.changes, [
    { type: "prefix-gone", key: "a" }, { type: "prefix", key: "d" }, { type: "prefix-gone", key: "\uFEFFc" },
  ]);
  const pending = updates.next();
  await updates.return?.();
  assert.equal((await pending).done, true);
});

test("an abort rejects iterators and ends subscriptions", async (context) => {
  const { bed, stream, follow } = await start(context);
  const [controller, reason] = [new AbortController(), new Error("mine")];
  const watch = follow(bed.store().watch("", { signal: controller.signal }));
  const [pending, { signal }] = [watch[Symbol.asyncIterator]().next(), await stream(0)];
  controller.abort(reason);
  await assert.rejects(pending, reason);
  await assert.rejects(follow(watch)[Symbol.asyncIterator]().next(), reason);
  await until(() => signal?.aborted === true);
});

test("equal scopes are shared, and the 65th gets another stream", async (context) => {
  const { bed, stream, follow } = await start(context);
  const store = bed.store();
  times(130, (index) => follow(store.watch(`${index % 65}/`)));
  assert.deepEqual([(await stream(0)).prefixes.length, (await stream(1)).prefixes.length].sort(), [1, 64]);
});

test("a new scope reopens a stream without entries, and a dropped one only once it wastes traffic", async (context) => {
  const { bed, stream, follow } = await start(context);
  const store = bed.store();
  const unsubscribe = store.watch("a").subscribe(() => undefined);
  const first = await stream(0);
  follow(store.watch("b"));
  const second = await stream(1);
  unsubscribe();
  await nextTurn();
  assert.deepEqual([first.signal?.aborted, second.signal?.aborted, second.prefixes], [true, false, ["a", "b"]]);
  await second.send(present(...times(17, () => "a".repeat(1_000))));
  assert.deepEqual((await stream(2)).prefixes, ["b"]);
});

for (const [link, expected] of [["many connections", ["0", "1", "2", "3"]], ["six connections", ["0", "0,1", "2", "2,3"]]] as const) {
  test(`a new listing resends as little as ${link} allow`, async (context) => {
    const { bed, stream, follow } = await start(context);
    const store = bed.store();
    Object.assign(globalThis, { XMLHttpRequest: link === "six connections" ? class {} : undefined });
    context.after(() => Reflect.deleteProperty(globalThis, "XMLHttpRequest"));
    for (const [at, entries] of [1, 200, 150, 1].entries()) {
      const watch = follow(store.watch(String(at)));
      const { send, prefixes } = await stream(at);
      assert.equal(prefixes.join(), expected[at]);
      await send([1, prefixes.length - 1], LISTING, LISTED, present(...times(entries, String).sort()));
      await reaches(watch, "live");
    }
  });
}

test("an unlisted watch asks for no listing, and reports every change", async (context) => {
  const { bed, stream, follow } = await start(context);
  const [store, options] = [bed.store(), { delimiter: "", [UNLISTED]: true }];
  follow(store.watch("a"));
  const [watch, served] = [follow(store.watch("a", options)), await stream(0)];
  assert.deepEqual([served.prefixes, (await messageOf(served)).number(2)], [["a", "a"], 1]);
  for (const fields of [[LISTING, LISTED, present("from an old node")], [[5, "never sent"]], [LISTING, LISTED]] satisfies Field[][]) {
    const before = watch.getSnapshot();
    await served.send([1, 1], ...fields);
    await until(() => watch.getSnapshot() !== before);
    assert.deepEqual([watch.getSnapshot().status, watch.getSnapshot().prefixes], ["live", []]);
  }
});

test("in a page, only an identical token shares a listing, and another one does not resend it", async (context) => {
  const { bed, stream, follow } = await start(context, ({ headers }) => (headers.get("authorization")?.endsWith("wrong") ? refusal("unauthenticated") : undefined));
  let token = "hfk_ann_right";
  const store = bed.store({ singleUser: true, token: () => token });
  follow(store.watch());
  const { send, signal } = await stream(0);
  await send(LISTING, LISTED, present("secret"));
  await reaches(follow(store.watch()), "live");
  token = "hfk_ann_wrong";
  await assert.rejects(store.watch()[Symbol.asyncIterator]().next(), { code: "unauthenticated" });
  assert.equal(signal?.aborted, false);
});

test("a denied or invalid scope fails alone, and a new subscription retries", async (context) => {
  const { bed, stream, follow } = await start(context);
  const store = bed.store();
  const [invalid, denied, allowed] = [follow(store.watch("x".repeat(2_000))), follow(store.watch("a")), follow(store.watch("b"))];
  const { send } = await stream(0);
  await send([6, encode([[1, "forbidden"]])]);
  await send([1, 1], LISTING, LISTED);
  await reaches(allowed, "live");
  assert.deepEqual([invalid, denied].map((watch) => watch.getSnapshot().error?.code), ["invalid", "forbidden"]);
  follow(denied);
  await (await stream(1)).send(LISTING, LISTED);
  await reaches(denied, "live");
});

test("old nodes and a refused token are final, after one refresh", async (context) => {
  const { bed } = await start(context, ({ headers }) => (headers.has("authorization")
    ? refusal("unauthenticated")
    : new Response(null, { headers: { "content-type": CONTENT_TYPE, "grpc-status": "12" } })));
  const token = context.mock.fn((_: { refresh: boolean }) => "bad");
  await assert.rejects(bed.store().watch()[Symbol.asyncIterator]().next(), /too old/);
  await assert.rejects(bed.store({ token }).watch()[Symbol.asyncIterator]().next(), { code: "unauthenticated" });
  assert.equal(token.mock.calls.filter((call) => call.arguments[0].refresh).length, 1);
});

test("closing a store fails its watches, and another store's shared watch goes on", async (context) => {
  const { bed, stream, follow } = await start(context);
  const { fetch } = bed;
  const [closing, staying] = [bed.store({ fetch }), bed.store({ fetch })];
  const [ended, kept] = [follow(closing.watch()), follow(staying.watch())];
  const first = await stream(0);
  await first.send(LISTING, LISTED, present("a"));
  await reaches(kept, "live");
  await closing.close();
  const { status, prefixes, error } = ended.getSnapshot();
  assert.deepEqual([status, prefixes, error?.code], ["error", [], "closed"]);
  const second = await stream(1);
  await second.send(LISTING, LISTED, present("b"));
  await until(() => kept.getSnapshot().prefixes[0] === "b");
  await staying.close();
  await until(() => first.signal?.aborted === true && second.signal?.aborted === true);
});

for (const [name, options, scheme, moves] of [
  ["moves to an advertised node", {}, "http:", true],
  ["stays with endpointsOnly", { endpointsOnly: true }, "http:", false],
  ["never takes a token from https to http", { token: "t" }, "https:", false],
] as const) {
  test(`a silent stream ${name}`, async (context) => {
    const { bed, stream, follow } = await start(context);
    const endpoints = bed.cluster.urls.slice(0, 1).map((url) => url.replace("http:", scheme));
    const store = await bed.warmStore({ ...options, endpoints, headers: { "x-proxy": "1" } });
    const { intercept } = bed;
    // Probes are answered at once, so that the order of preference decides.
    bed.intercept = (request) => (request.method === "Topology" ? refusal("unavailable") : intercept(request));
    follow(store.watch());
    const [first, second] = [await stream(0), await stream(1)];
    assert.deepEqual([first.signal?.aborted, first.url !== second.url, second.headers.get("x-proxy")], [true, moves, "1"]);
  });
}
