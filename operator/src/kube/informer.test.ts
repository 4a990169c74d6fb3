import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { silentLogger, type Logger } from "@rhea/common";
import nock from "nock";
import { createRandom, VirtualTime } from "@rhea/testkit";
import { createKubeClient } from "./client.js";
import { Informer } from "./informer.js";
import type { ConfigMap } from "./objects.js";
import { RESOURCES } from "./resources.js";
import { endpointAt, until, useNock, useServer } from "./testing/real-io.js";

const SERVER = "https://kube.test";
const PATH = "/api/v1/namespaces/ns/configmaps";

function configMap(name: string, resourceVersion: string, uid = `uid-${name}`): ConfigMap {
  return { metadata: { namespace: "ns", name, resourceVersion, uid } };
}

function line(type: string, object: object): string {
  return `${JSON.stringify({ type, object })}\n`;
}

const bookmark = (resourceVersion: string): string => line("BOOKMARK", { metadata: { resourceVersion } });

describe("informer", () => {
  let time: VirtualTime;
  let informer: Informer<ConfigMap>;
  let changes: string[];
  /** What the informer logged last. */
  let logged: Readonly<Record<string, unknown>> | undefined;
  const logger: Logger = { ...silentLogger, log: (_level, _message, fields) => void (logged = fields) };

  function start(server: string): void {
    const { clock, scheduler } = time;
    const rng = createRandom(1);
    const client = createKubeClient(endpointAt(server), { clock, scheduler, rng, fieldManager: "t" });
    informer = new Informer({
      client,
      resource: RESOURCES.configMaps,
      namespace: "ns",
      clock,
      scheduler,
      rng,
      logger,
      onChange: ({ kind, key, object }) => changes.push(`${kind} ${key}@${object.metadata?.resourceVersion ?? ""}`),
    });
    informer.start();
  }

  function lists(resourceVersion: string, ...items: ConfigMap[]): void {
    nock(SERVER)
      .get(PATH)
      .query((query) => query["watch"] === undefined)
      .reply(200, { metadata: { resourceVersion }, items });
  }

  function watches(from: string): nock.Interceptor {
    return nock(SERVER)
      .get(PATH)
      .query(
        (query) =>
          query["watch"] === "true" && query["resourceVersion"] === from && query["allowWatchBookmarks"] === "true",
      );
  }

  /** Lets the informer's wait pass, whatever its length (at most 30 s), but not the time limit of a request. */
  async function passBackOff(done: () => boolean, what: string): Promise<void> {
    await until(() => done() || time.delays.some((delayMs) => delayMs >= 400 && delayMs < 30_000), `${what}: a wait`);
    for (let i = 0; i < 60 && !done(); i += 1) await time.advance(500);
    await until(done, what);
  }

  beforeEach(() => {
    logged = undefined;
    time = new VirtualTime();
    changes = [];
  });

  afterEach(() => informer.close());
  useNock();

  it("lists, then follows from there; several events in a chunk, one over several", async () => {
    lists("10", configMap("a", "5"));
    const text = Buffer.from(
      line("ADDED", { ...configMap("b", "11"), data: { x: "größer 😀" } }) +
        line("MODIFIED", configMap("a", "12")) +
        line("DELETED", configMap("b", "13")),
    );
    const cut = text.indexOf(0xf0) + 2; // inside the smiley
    watches("10").reply(200, () => Readable.from([text.subarray(0, cut), text.subarray(cut)]));
    start(SERVER);
    await informer.synced();
    await until(() => changes.length === 4, "the changes");
    assert.deepEqual(changes, ["added ns/a@5", "added ns/b@11", "updated ns/a@12", "deleted ns/b@13"]);
    assert.deepEqual([...informer.store.keys()], ["ns/a"]);
    assert.equal(informer.resourceVersion, "13");
  });

  it("goes on from the last version after an ordinary end, without a list", async () => {
    lists("10");
    watches("10").reply(200, bookmark("20"));
    watches("20").reply(200, line("ADDED", configMap("a", "21")));
    start(SERVER);
    await passBackOff(() => changes.length === 1, "the event after the bookmark");
    assert.equal(informer.counters.lists, 1);
  });

  for (const [name, reply] of [
    ["HTTP 410", (): [number, object] => [410, { kind: "Status", code: 410, reason: "Expired", message: "too old" }]],
    [
      "an ERROR event 410",
      (): [number, string] => [200, line("ERROR", { kind: "Status", code: 410, reason: "Expired" })],
    ],
  ] as const) {
    it(`relists at once after ${name}, and tells what vanished or was made again`, async () => {
      lists("10", configMap("a", "1"), configMap("b", "2"), configMap("c", "3"));
      watches("10").reply(reply);
      lists("50", configMap("b", "2"), configMap("c", "40", "another"));
      start(SERVER);
      await until(() => informer.counters.lists === 2 && changes.length === 6, "the second list");
      assert.deepEqual(changes.slice(3), ["deleted ns/a@1", "deleted ns/c@3", "added ns/c@40"]);
      assert.equal(informer.resourceVersion, "50");
    });
  }

  it("waits and goes on from the same version after an ERROR event of another kind", async () => {
    lists("10");
    watches("10").reply(200, line("ERROR", { kind: "Status", code: 500, reason: "InternalError", message: "etcd" }));
    watches("10").reply(200, line("ADDED", configMap("a", "11")));
    start(SERVER);
    await until(() => informer.counters.failures === 1, "the failure");
    assert.match(String(logged?.["error"]), /etcd/);
    assert.equal(informer.counters.watches, 1, "not at once");
    await passBackOff(() => changes.length === 1, "the event");
    assert.equal(informer.counters.lists, 1);
  });

  it("drops a malformed line and reads the event again", async () => {
    lists("10");
    watches("10").reply(200, `${line("ADDED", configMap("a", "11"))}{"type":"MODIF oops\n`);
    watches("11").reply(200, line("MODIFIED", configMap("a", "12")));
    start(SERVER);
    await passBackOff(() => changes.length === 2, "the second watch");
    assert.deepEqual(changes, ["added ns/a@11", "updated ns/a@12"]);
    assert.equal(informer.counters.lists, 1);
  });

  it("waits as long as Retry-After of a 429 says before it watches again", async () => {
    lists("10");
    watches("10").reply(429, "", { "Retry-After": "20" });
    watches("10").reply(200, line("ADDED", configMap("a", "11")));
    start(SERVER);
    await until(() => time.delays.includes(20_000), "the wait");
    await time.advance(19_999);
    assert.equal(informer.counters.watches, 1);
    await time.advance(1);
    await until(() => changes.length === 1, "the event");
  });

  it("survives a list that fails and one that is malformed", async () => {
    nock(SERVER).get(PATH).query(true).reply(200, '{"items":[');
    nock(SERVER).get(PATH).query(true).reply(403, { kind: "Status", reason: "Forbidden", message: "cannot list" });
    lists("10", configMap("a", "1"));
    start(SERVER);
    await until(() => informer.counters.failures === 1, "the first failure");
    assert.equal(informer.hasSynced, false);
    await passBackOff(() => informer.counters.failures >= 2, "the second failure");
    assert.equal(logged?.["code"], "KUBE_FORBIDDEN");
    await passBackOff(() => informer.hasSynced, "the list");
  });

  it("takes no notice of an event that it has already", async () => {
    lists("10", configMap("a", "5"));
    watches("10").reply(200, line("MODIFIED", configMap("a", "5")) + line("DELETED", configMap("zz", "11")));
    start(SERVER);
    await until(() => informer.counters.events === 2, "the events");
    assert.deepEqual(changes, ["added ns/a@5"]);
  });

  it("goes on when a listener throws", async () => {
    lists("10", configMap("a", "5"), configMap("b", "6"));
    const { push } = changes;
    changes.push = (text) => {
      push.call(changes, text);
      throw new Error("a bug of the listener");
    };
    start(SERVER);
    await informer.synced();
    assert.equal(informer.store.size, 2);
  });

  describe("against a misbehaving server", () => {
    let watchers: { readonly from: string; readonly response: ServerResponse }[] = [];
    let listed = 0;
    let onWatch: (response: ServerResponse) => void = () => undefined;
    const address = useServer((request, response) => {
      const query = new URL(request.url ?? "", "http://x").searchParams;
      if (query.get("watch") === null) {
        listed += 1;
        response.end(
          JSON.stringify({ metadata: { resourceVersion: String(listed * 100) }, items: [configMap("a", "1")] }),
        );
        return;
      }
      response.writeHead(200, { "content-type": "application/json" });
      response.flushHeaders();
      watchers.push({ from: query.get("resourceVersion") ?? "", response });
      onWatch(response);
    });

    beforeEach(() => {
      watchers = [];
      listed = 0;
      onWatch = () => undefined;
    });

    it("restarts an idle watch and relists, so that what it missed is not replayed; a bookmark counts as activity", async () => {
      start(address());
      await until(() => watchers.length === 1 && time.delays.includes(180_000), "the watch");
      await time.advance(179_999);
      watchers[0]!.response.write(bookmark("150"));
      await until(() => informer.resourceVersion === "150", "the bookmark");
      await time.advance(179_999);
      assert.equal(watchers.length, 1, "it lives");
      await time.advance(1);
      await until(() => informer.counters.failures === 1, "the cut");
      assert.match(String(logged?.["error"]), /silent for 180000 ms/);
      await passBackOff(() => watchers.length === 2, "the next watch");
      assert.equal(listed, 2);
    });

    it("goes on after a connection that dropped inside an event", async () => {
      start(address());
      await until(() => watchers.length === 1, "the watch");
      const text = line("ADDED", configMap("b", "101"));
      watchers[0]!.response.write(text + text.slice(0, 20));
      await until(() => changes.length === 2, "the whole event");
      watchers[0]!.response.destroy();
      await until(() => informer.counters.failures === 1, "the failure");
      assert.equal(logged?.["code"], "UNAVAILABLE");
      await passBackOff(() => watchers.length === 2, "the next watch");
      assert.equal(watchers[1]!.from, "101");
    });

    it("does not hurry when watches are closed at once, and relists after three", async () => {
      onWatch = (response) => response.end();
      start(address());
      await until(() => informer.counters.failures === 1, "the first failure");
      for (let second = 0; second < 60; second += 1) {
        await time.advance(1_000);
        const { failures } = informer.counters;
        await until(
          () => informer.counters.failures > failures || time.delays.some((d) => d >= 400 && d !== 30_000),
          "rest",
        );
      }
      const { lists: listCount, watches: watchCount } = informer.counters;
      assert(watchCount >= 5 && watchCount <= 12, `${watchCount} watches in a minute`);
      assert.equal(listCount, 1 + Math.floor(informer.counters.failures / 3));
      assert.equal(informer.store.size, 1);
    });

    it("does not hurry either when each watch brings something before it is closed", async () => {
      let version = 1_000;
      onWatch = (response) => response.end(bookmark(String((version += 1))));
      start(address());
      await until(() => informer.counters.events === 1, "the first bookmark");
      await until(() => time.delays.includes(800), "a rest");
      assert.equal(informer.counters.watches, 1);
      await time.advance(800);
      await until(() => informer.counters.events === 2, "the second bookmark");
      assert.equal(informer.counters.failures, 0);
    });

    it("relists on demand, whatever the watch does", async () => {
      start(address());
      await until(() => watchers.length === 1, "the watch");
      await informer.relist();
      assert.equal(listed, 2);
      assert.equal(informer.resourceVersion, "200");
      await until(() => watchers.length === 2, "the next watch");
      assert.equal(watchers[1]!.from, "200");
    });

    it("closes while it watches, and rejects who waits", async () => {
      start(address());
      await until(() => watchers.length === 1, "the watch");
      const waiting = informer.relist();
      const closing = informer.close();
      await assert.rejects(waiting, { name: "RheaError", code: "SHUTTING_DOWN" });
      await closing;
      assert.deepEqual(time.delays, [], "no timer is left");
    });
  });
});
