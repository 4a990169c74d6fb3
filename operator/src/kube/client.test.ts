import assert from "node:assert/strict";
import nock from "nock";
import { createRandom, rejection, VirtualTime } from "@rhea/testkit";
import type { RequestReport } from "./call.js";
import { createKubeClient, type KubeClient } from "./client.js";
import type { ConfigMap } from "./objects.js";
import { RESOURCES } from "./resources.js";
import { endpointAt, until, useNock, useServer } from "./testing/real-io.js";

const SERVER = "https://kube.test";
const PATH = "/api/v1/namespaces/ns/configmaps";
const KEY = { namespace: "ns", name: "a" };

function configMap(name: string, resourceVersion = "1"): ConfigMap {
  return { metadata: { namespace: "ns", name, resourceVersion, uid: `uid-${name}` } };
}

function status(code: number, reason: string, message: string): object {
  return { kind: "Status", apiVersion: "v1", status: "Failure", code, reason, message };
}

function page(names: readonly string[], resourceVersion: string, next?: string): object {
  return {
    kind: "ConfigMapList",
    metadata: { resourceVersion, ...(next === undefined ? {} : { continue: next }) },
    items: names.map((name) => configMap(name)),
  };
}

/** The next request of each kind, for its answer to be set. */
const onGet = () => nock(SERVER).get(`${PATH}/a`);
const onList = (query: true | Record<string, string> = true) => nock(SERVER).get(PATH).query(query);
const onCreate = () => nock(SERVER).post(PATH).query(true);
const onApply = () => nock(SERVER).patch(`${PATH}/a`).query(true);
const onDelete = (body?: (sent: { preconditions?: { uid?: string } }) => boolean) =>
  nock(SERVER).delete(`${PATH}/a`, body);

const socketError = (code: string) => Object.assign(new Error(code), { code });

describe("kube client", () => {
  let time: VirtualTime;
  let client: KubeClient;
  let reports: RequestReport[];

  function clientAt(server: string, tokens?: readonly string[], maxResponseBytes?: number): KubeClient {
    return createKubeClient(endpointAt(server, tokens), {
      clock: time.clock,
      scheduler: time.scheduler,
      rng: createRandom(1),
      fieldManager: "rhea-operator",
      onRequest: (report) => reports.push(report),
      ...(maxResponseBytes === undefined ? {} : { maxResponseBytes }),
    });
  }

  beforeEach(() => {
    time = new VirtualTime();
    reports = [];
    client = clientAt(SERVER);
  });

  useNock();

  it("waits as long as Retry-After of a 429 says, for writes too", async () => {
    onCreate().reply(429, status(429, "TooManyRequests", "busy"), { "Retry-After": "7" });
    onCreate().reply(201, configMap("a"));
    const creating = client.create(RESOURCES.configMaps, configMap("a"));
    await until(() => time.delays.includes(7_000), "the wait");
    await time.advance(6_999);
    assert.equal(reports.length, 1);
    await time.advance(1);
    assert.equal((await creating).metadata?.name, "a");
    assert.deepEqual(
      reports.map(({ verb, status: code, host }) => [verb, code, host]),
      [
        ["create", 429, "kube.test"],
        ["create", 201, "kube.test"],
      ],
    );
  });

  it("gives a 429 to the caller when its Retry-After is beyond the call's time", async () => {
    onGet().reply(429, "slow down", { "Retry-After": "60" });
    const error = await rejection(client.find(RESOURCES.configMaps, KEY));
    assert.equal(error.code, "SERVER_BUSY");
    assert.equal(error.details.retryAfterMs, 60_000);
    assert.match(error.message, /slow down/);
  });

  it("repeats reads and applies after a 500, with growing waits", async () => {
    onGet()
      .times(2)
      .reply(500, status(500, "InternalError", "etcd"));
    onGet().reply(200, configMap("a"));
    const getting = client.find(RESOURCES.configMaps, KEY);
    await until(() => time.delays.length === 2, "the first wait");
    const first = time.delays[0] ?? 0;
    await time.advance(first);
    await until(() => reports.length === 2 && time.delays.length === 2, "the second wait");
    const second = time.delays[0] ?? 0;
    assert(first >= 100 && first < 200 && second >= 200 && second < 400, `${first} ${second}`);
    await time.advance(second);
    await getting;
    onApply().reply(503, "");
    onApply().reply(200, configMap("a"));
    const applying = client.apply(RESOURCES.configMaps, configMap("a"));
    await until(() => reports.length === 4, "the failed apply");
    await time.advance(1_000);
    await applying;
  });

  it("asks for a dry run with strict field validation", async () => {
    const scope = nock(SERVER)
      .post(PATH)
      .query(({ dryRun, fieldValidation }) => dryRun === "All" && fieldValidation === "Strict")
      .reply(201, configMap("a"));
    await client.create(RESOURCES.configMaps, configMap("a"), { isDryRun: true, isStrict: true });
    assert.ok(scope.isDone());
  });

  it("does not repeat a creation that may have been done", async () => {
    onCreate().reply(500, status(500, "InternalError", "etcd"));
    const failed = await rejection(client.create(RESOURCES.configMaps, configMap("a")));
    assert.equal(failed.code, "KUBE_API");
    onCreate().replyWithError(socketError("ECONNRESET"));
    const broken = await rejection(client.create(RESOURCES.configMaps, configMap("a")));
    assert.equal(broken.code, "UNAVAILABLE");
    assert.equal(broken.details.maybeApplied, true);
    assert.equal(reports.length, 2);
  });

  it("repeats a creation that surely was not sent, and a read whose connection broke", async () => {
    onCreate().replyWithError(socketError("ECONNREFUSED"));
    onCreate().reply(201, configMap("a"));
    onGet().replyWithError(socketError("ECONNRESET"));
    onGet().reply(200, configMap("a"));
    const creating = client.create(RESOURCES.configMaps, configMap("a"));
    await until(() => reports.length === 1 && time.delays.length === 2, "the wait");
    await time.advance(200);
    await creating;
    const getting = client.find(RESOURCES.configMaps, KEY);
    await until(() => reports.length === 3 && time.delays.length === 2, "the wait");
    await time.advance(200);
    await getting;
  });

  it("says what malformed JSON it got, and from where", async () => {
    onList().reply(200, '{"items": [{"metadata": ');
    const error = await rejection(client.list(RESOURCES.configMaps, { namespace: "ns" }));
    assert.equal(error.code, "KUBE_API");
    assert.match(error.message, /GET .*configmaps: malformed JSON in the response: \{"items"/);
    onList().reply(200, { kind: "ConfigMapList", metadata: {}, items: [] });
    assert.match((await rejection(client.list(RESOURCES.configMaps, { namespace: "ns" }))).message, /is not a list/);
  });

  it("carries reason and message of a refusal", async () => {
    const cases: [number, string, string][] = [
      [409, "Conflict", "KUBE_CONFLICT"],
      [409, "AlreadyExists", "ALREADY_EXISTS"],
      [422, "Invalid", "KUBE_INVALID"],
      [403, "Forbidden", "KUBE_FORBIDDEN"],
      [404, "NotFound", "KUBE_NOT_FOUND"],
    ];
    for (const [code, reason, expected] of cases) {
      nock(SERVER)
        .put(`${PATH}/a`)
        .query(true)
        .reply(code, status(code, reason, `field is immutable ${code}`));
      const error = await rejection(client.replace(RESOURCES.configMaps, configMap("a")));
      assert.equal(error.code, expected);
      assert.match(error.message, /PUT .*\/a: field is immutable/);
      assert.deepEqual(error.details.kube, { httpStatus: code, reason, message: `field is immutable ${code}` });
    }
    assert.equal(reports.length, cases.length, "none is repeated");
  });

  it("reads a list page by page, and in one piece when the pages expire", async () => {
    onList({ limit: "500" }).reply(200, page(["a", "b"], "10", "token"));
    onList({ limit: "500", continue: "token" }).reply(410, status(410, "Expired", "too old"));
    onList({}).reply(200, page(["a", "b", "c"], "30"));
    const { items, resourceVersion } = await client.list(RESOURCES.configMaps, { namespace: "ns" });
    assert.deepEqual(
      items.map((item) => [item.metadata?.name, item.kind, item.apiVersion]),
      [
        ["a", "ConfigMap", "v1"],
        ["b", "ConfigMap", "v1"],
        ["c", "ConfigMap", "v1"],
      ],
    );
    assert.equal(resourceVersion, "30");
  });

  it("takes new credentials once after a 401", async () => {
    const rotating = clientAt(SERVER, ["old", "new", "newer"]);
    nock(SERVER, { reqheaders: { authorization: "Bearer old" } })
      .get(`${PATH}/a`)
      .reply(401, status(401, "Unauthorized", "no"));
    nock(SERVER, { reqheaders: { authorization: "Bearer new" } })
      .get(`${PATH}/a`)
      .reply(200, configMap("a"));
    await rotating.find(RESOURCES.configMaps, KEY);
    onGet()
      .times(2)
      .reply(401, status(401, "Unauthorized", "no"));
    assert.equal((await rejection(rotating.find(RESOURCES.configMaps, KEY))).code, "KUBE_FORBIDDEN");
  });

  it("applies with its field manager, by force, and completes kind and version", async () => {
    let body: unknown;
    nock(SERVER, { reqheaders: { "content-type": "application/apply-patch+yaml" } })
      .patch(`${PATH}/a/status`, (sent: unknown) => {
        body = sent;
        return true;
      })
      .query({ fieldManager: "rhea-operator", force: "true" })
      .reply(200, configMap("a"));
    await client.applyStatus(RESOURCES.configMaps, { metadata: KEY });
    assert.deepEqual(body, { apiVersion: "v1", kind: "ConfigMap", metadata: KEY });
  });

  it("tells deleting from gone", async () => {
    onDelete().reply(200, { kind: "Status", status: "Success" });
    onDelete().reply(200, { ...configMap("a"), kind: "ConfigMap" });
    onDelete((body) => body.preconditions?.uid === "u").reply(404, status(404, "NotFound", "gone"));
    assert.equal(await client.delete(RESOURCES.configMaps, KEY), "gone");
    assert.equal(await client.delete(RESOURCES.configMaps, KEY), "deleting");
    assert.equal(await client.delete(RESOURCES.configMaps, KEY, { preconditions: { uid: "u" } }), "gone");
  });

  it("refuses an answer over its bound", async () => {
    onGet().reply(200, { ...configMap("a"), data: { x: "x".repeat(5_000) } });
    const error = await rejection(clientAt(SERVER, ["t"], 1_000).find(RESOURCES.configMaps, KEY));
    assert.match(error.message, /over 1000 bytes/);
  });

  it("asks nothing for an object whose namespace does not fit its kind", async () => {
    assert.equal((await rejection(client.find(RESOURCES.pods, { name: "a" }))).code, "INTERNAL");
    assert.equal((await rejection(client.find(RESOURCES.nodes, KEY))).code, "INTERNAL");
  });

  describe("with a server that does not answer", () => {
    let arrived = 0;
    const address = useServer(() => arrived++);

    it("ends a call after its time", async () => {
      const failing = rejection(clientAt(address()).find(RESOURCES.configMaps, KEY, { timeoutMs: 5_000 }));
      await until(() => time.delays.includes(5_000), "the timer");
      await time.advance(5_000);
      const error = await failing;
      assert.equal(error.code, "DEADLINE_EXCEEDED");
      assert.match(error.message, /no answer within 5000 ms/);
      assert.deepEqual(time.delays, [], "no timer is left");
    });

    it("ends a call when the caller gives up", async () => {
      const giving = new AbortController();
      const before = arrived;
      const failing = rejection(clientAt(address()).find(RESOURCES.configMaps, KEY, { signal: giving.signal }));
      await until(() => arrived > before, "the request");
      giving.abort();
      assert.equal((await failing).code, "CANCELLED");
      assert.deepEqual(time.delays, []);
    });
  });
});
