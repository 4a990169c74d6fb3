/** The JSON gateway of real stores, over HTTP/1.1 and HTTP/2, and beside a real etcd. Runs the built programs. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { Agent, request, type IncomingMessage } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";
import { isDeepStrictEqual } from "node:util";
import { JSON_CALLS } from "./etcd-api/json-calls.js";
import { base64, call, post } from "./etcd-clients/json.js";
import { KeyspaceCluster } from "./harness/keyspace-cluster.js";
import { until } from "./harness/process.js";
import { itWithEtcd, startEtcd, stopEtcds } from "./harness/real-etcd.js";

/** Fields whose values differ between any two servers. Only their types are compared. */
const PER_SERVER = /^(?:cluster_id|member_id|raft.*|db.*|hash|token|.*URLs)$/;
/** Fields that only a keyspace fills in, and the client URLs, which it omits when a preamble has selected it. */
const IGNORED: Readonly<Record<string, readonly string[]>> = {
  "cluster/member/list": ["revision", "clientURLs"],
  "maintenance/status": ["dbSizeQuota"],
  "maintenance/defragment": ["header"],
};

/** Sends JSON_CALLS, each on a connection that starts with `preamble`. Of an endless stream it reads the first line. */
async function transcript(endpoint: string, preamble: string): Promise<unknown[]> {
  const tokens = new Map([["nobody", "x.1"]]);
  const results: unknown[] = [];
  for (const [path, body, user] of JSON_CALLS) {
    const url = new URL(`http://${endpoint}/v3/${path}`);
    const socket = connect(Number(url.port), url.hostname);
    socket.write(preamble);
    const headers = user === undefined ? {} : { authorization: tokens.get(user) };
    const sent = request(url, { method: "POST", headers, createConnection: () => socket });
    const [response] = (await once(sent.end(typeof body === "string" ? body : JSON.stringify(body)), "response")) as [
      IncomingMessage,
    ];
    const mask = (field: string, value: unknown): unknown => {
      if (IGNORED[path]?.includes(field) === true) return undefined;
      if (field === "error" && typeof value === "string") return undefined; // As etcd 3.5 has it.
      if (["grpc_code", "http_code", "http_status"].includes(field)) return undefined; // As etcd 3.4 has them.
      if (field === "token") tokens.set((body as { name: string }).name, String(value));
      if (field === "members") return (value as unknown[])[0];
      if (field === "TTL" && path.endsWith("timetolive")) return Math.sign(Number(value));
      return PER_SERVER.test(field) || (typeof value === "string" && /member|ce\/status/.test(path))
        ? typeof value
        : value;
    };
    const lines: unknown[] = [];
    for await (const line of createInterface(response).on("error", () => undefined)) {
      lines.push(JSON.parse(line, mask));
      if (/watch|observe/.test(path)) break;
    }
    socket.destroy();
    results.push([path, response.statusCode, response.headers["content-type"], lines]);
  }
  return results;
}

describe("the JSON gateway", function () {
  this.timeout(180_000);
  let cluster: KeyspaceCluster;
  let endpoint = "";

  before(async () => {
    cluster = new KeyspaceCluster();
    await cluster.open(3);
    await cluster.create("default");
    endpoint = cluster.endpointOf("store-0");
  });

  after(async () => {
    await stopEtcds();
    await cluster.close();
  });

  itWithEtcd("responds as etcd does", async () => {
    const [url] = await Promise.all([startEtcd(join(cluster.folder, "etcd")), cluster.create("empty")]);
    const { host } = new URL(url);
    await until(
      "etcd has its storage version",
      async () => (await call(host, "maintenance/status", {}))["storageVersion"] === "3.7.0",
      60_000,
    );
    const expected = await transcript(host, "");
    const actual = await transcript(endpoint, "KEYSPACE empty\n");
    const differences = actual.flatMap((rhea, at) =>
      isDeepStrictEqual(rhea, expected[at]) ? [] : [JSON.stringify({ rhea, etcd: expected[at] })],
    );
    assert.deepEqual(differences, []);
  });

  it("lists the stores' client URLs", async () => {
    await cluster.placementOf("default");
    const { members } = await call(endpoint, "cluster/member/list", {});
    assert.ok(
      (members as { clientURLs?: string[] }[]).some(({ clientURLs }) => clientURLs?.[0] === `http://${endpoint}`),
    );
  });

  it("names what is wrong with a request, and keeps the connection", async () => {
    const agent = new Agent({ keepAlive: true, maxSockets: 1 });
    const sockets = new Set<unknown>();
    for (const [body, expected, options] of [
      ['{"key": "a b"}', /^400 .*key: expected a base64 string/],
      ['{"key": ', /^400 .*ends inside a JSON object/],
      ["{}{}", /^400 .*only one JSON object/],
      [`{"value": "${"A".repeat(3e7)}"}`, /^400 etcdserver: request is too large/],
      ["{}", /^403 .*Origin header/, { headers: { origin: "null" } }],
      ["{}", /^400 malformed grpc-timeout/, { headers: { "grpc-timeout": "soon" } }],
      ["", /^501 Method Not Allowed/, { method: "GET" }],
    ] as const) {
      const sent = request(`http://${endpoint}/v3/kv/put`, { method: "POST", agent, ...options }).end(body);
      const [response] = (await once(sent, "response")) as [IncomingMessage];
      sockets.add(response.socket);
      assert.match(`${String(response.statusCode)} ${((await json(response)) as Error).message}`, expected);
    }
    agent.destroy();
    assert.equal(sockets.size, 1);
  });

  it("streams a watch in both directions, and carries large values over both HTTP versions", async () => {
    const [key, value] = [base64("large"), base64("v".repeat(1_400_000))];
    const watch = request(`http://${endpoint}/v3/watch`, { method: "POST" });
    watch.write(JSON.stringify({ create_request: { key } }));
    const [response] = (await once(watch, "response")) as [IncomingMessage];
    const lines = createInterface(response)[Symbol.asyncIterator]();
    const nextLine = async () => String((await lines.next()).value);
    assert.match(await nextLine(), /"created":true/);
    const session = connectHttp2(`http://${endpoint}`);
    const overHttp2 = (path: string, body: object) =>
      json(session.request({ ":method": "POST", ":path": path }).end(JSON.stringify(body)));
    await overHttp2("/v3/kv/put", { key, value });
    assert.ok((await nextLine()).includes(`"version":"1","value":"${value}"`));
    await call(endpoint, "kv/put", { key, value });
    assert.ok((await nextLine()).includes(`"version":"2","value":"${value}"`));
    const { kvs } = (await overHttp2("/v3/kv/range", { key })) as { kvs: { value: string }[] };
    assert.ok(kvs[0]?.value === value);
    session.close();
    watch.write('{"cancel_request": {}}');
    assert.match(await nextLine(), /"canceled":true/);
    watch.end("nonsense");
    assert.match(
      await nextLine(),
      /^{"error":{"code":3,.*"grpc_code":3,"http_code":400,"http_status":"Bad Request"}}$/,
    );
    assert.equal((await lines.next()).done, true);
  });

  it("drops the lock waiters of a closed connection and a stopping leader, and keeps the others @long", async () => {
    const { leader, voters } = await cluster.placementOf("default");
    const follower = cluster.endpointOf(voters.find((store) => store !== leader)!);
    const lock = async (ID: number) => ({
      name: base64("l"),
      lease: (await call(follower, "lease/grant", { ID, TTL: 600 }))["ID"],
    });
    const queue = { key: base64("l/"), range_end: base64("l0") };
    const queued = async () => {
      const response = await post(follower, "kv/range", queue);
      const body = await response.text();
      if (response.status === 503) return undefined; // The read met an election.
      assert.equal(response.status, 200, body);
      return (JSON.parse(body) as { count?: string }).count;
    };
    const untilQueued = (count: string) => until(`${count} keys`, async () => (await queued()) === count);
    const { key } = await call(follower, "lock/lock", await lock(1));
    const abort = new AbortController();
    const aborted = assert.rejects(post(follower, "lock/lock", await lock(2), { signal: abort.signal }));
    const stopped = post(cluster.endpointOf(leader), "lock/lock", await lock(3));
    const kept = call(follower, "lock/lock", await lock(4));
    await untilQueued("4");
    abort.abort();
    await aborted;
    await cluster.stop([leader], "SIGTERM");
    await cluster.start([leader]);
    assert.deepEqual(await (await stopped).json(), {
      error: "etcdserver: server stopped",
      code: 14,
      message: "etcdserver: server stopped",
    });
    await untilQueued("2");
    await call(follower, "lock/unlock", { key });
    assert.equal((await kept)["key"], base64("l/4"));
  });
});
