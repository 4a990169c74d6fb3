/** The nginx example, in front of one gateway that is down and one that serves an embedded store. */
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { createServer } from "node:net";
import { silentLogger } from "@rhea/common";
import { listenOn } from "@rhea/common/env-node";
import { embed } from "@rhea/embedded";
import { folderPerSuite } from "@rhea/testkit";
import { freeAddresses } from "../harness/hand-cluster.js";
import { startNginx, type Nginx } from "../harness/nginx.js";
import { PROGRAMS, areInstalled, killAll, launch, until, type Running } from "../harness/process.js";

const WATCHER = `
  const source = new EventSource(process.argv[1]);
  for (const type of ["open", "progress", "changes", "problem", "error"])
    source.addEventListener(type, ({ data = "" }) => console.log(type + data));
  setInterval(() => {}, 60_000);`;

describe("the gateway behind nginx (needs nginx) @long", function () {
  this.timeout(180_000);
  const folder = folderPerSuite();
  let [storeAddress, up, down] = ["", "", ""];
  let store: Awaited<ReturnType<typeof embed>>;
  let gateway: Running;
  let nginx: Nginx;

  const send = async (path: string, init?: RequestInit) => {
    const response = await fetch(nginx.url + path, init);
    return { status: response.status, etag: response.headers.get("etag") ?? "", text: await response.text() };
  };
  const startStore = async () => {
    const serverAddress = { ip: "127.0.0.1", port: Number(storeAddress.split(":")[1]) };
    const storeEngineOptions = { rocksDBOptions: { dbPath: folder("store") }, serverAddress };
    store = await embed({ insecure: true, logger: silentLogger, storeEngineOptions });
  };
  const startGateway = async () => {
    gateway = launch(PROGRAMS.gateway, ["--stores", storeAddress, "--address", up, "--timeout-ms", "3000"]);
    await gateway.says(/ready: /, 60_000);
  };

  before(async function () {
    if (!areInstalled("nginx")) this.skip();
    [storeAddress = "", up = "", down = ""] = await freeAddresses(3);
    await Promise.all([startStore(), startGateway()]);
    await until("the gateway is ready", async () => (await fetch(`http://${up}/readyz`)).ok);
  });
  // A new nginx sends its first request to the gateway that is down.
  beforeEach(async () => {
    nginx = await startNginx(mkdtempSync(folder("nginx-")), [down, up]);
  });
  afterEach(() => nginx.close());
  after(async () => {
    if (storeAddress === "") return;
    await killAll();
    await store.close();
  });

  it("passes a long key and a large value unchanged to the gateway that is up", async () => {
    const [key, body] = [`a//${"é".repeat(2_000)}`, "v".repeat(1_100_000)];
    assert.equal((await send(`/v1/kv/${key}`, { method: "PUT", body, headers: { origin: nginx.url } })).status, 204);
    assert.ok(String(await store.get(key)) === body);
  });

  it("updates once with the weak ETag of a compressed response", async () => {
    await store.put("k", "v".repeat(100));
    const { etag } = await send("/v1/kv/k");
    assert.match(etag, /^W\//);
    const update = async () => (await send("/v1/kv/k", { method: "PUT", headers: { "if-match": etag } })).status;
    assert.deepEqual([await update(), await update()], [204, 412]);
  });

  for (const [method, status] of [
    ["GET", 200],
    ["PUT", 502],
    ["DELETE", 502],
  ] as const)
    it(`answers ${status} if a gateway dies after it has received a ${method}`, async () => {
      await store.put("k", "before");
      const dying = createServer((socket) => socket.once("data", () => socket.destroy()));
      await listenOn(dying, down, "the dying gateway");
      const response = await send("/v1/kv/k", { method }).finally(() => dying.close());
      assert.deepEqual([response.status, String(await store.get("k"))], [status, "before"]);
    });

  it("lets an EventSource reconnect to every stream of the API, and to nothing else", async () => {
    type Paths = Record<string, { get?: { responses: Record<number, { content?: object } | undefined> } }>;
    const { paths } = JSON.parse((await send("/openapi.json")).text) as { paths: Paths };
    await nginx.close();
    nginx = await startNginx(mkdtempSync(folder("nginx-")), [down, down]);
    for (const [path, { get }] of Object.entries(paths)) {
      const isStream = "text/event-stream" in (get?.responses[200]?.content ?? {});
      const { status } = await send(path.replace("{key}", "a//b"), { headers: { accept: "text/event-stream" } });
      assert.equal(status, isStream ? 200 : 502, path);
    }
  });

  it("takes a batch of over 12 MiB", async () => {
    const body = ["a", "b"].map((key) => `PUT /v1/kv/${key} ${6 << 20}\n${key.repeat(6 << 20)}`).join("");
    const { text } = await send("/v1/batch", { method: "POST", body });
    assert.deepEqual(text.match(/^\d \d+/gm)?.sort(), ["0 204", "1 204"]);
  });

  it("waits for the slow call of a batch, but not for a gateway that hangs", async () => {
    const get = () => send("/v1/batch", { method: "POST", body: "GET /v1/kv/absent 0\n" });
    await until("it answers", async () => (await get()).status === 200);
    await store.close();
    await until("a result comes after heartbeats", async () => /^\n{4,}0 503 /.test((await get()).text));
    await startStore();
    process.kill(gateway.pid, "SIGSTOP");
    try {
      await until("nginx gives up", async () => (await get()).status === 504, 30_000);
    } finally {
      process.kill(gateway.pid, "SIGCONT");
    }
    await until("it answers again", async () => (await get()).text.startsWith("0 404 "));
  });

  it("gives an EventSource each change once, through outages of the store and of all gateways", async () => {
    const path = "/v1/watch?key=watched";
    const watcher = launch("--experimental-eventsource", ["-e", WATCHER, nginx.url + path]);
    await watcher.says(/progress/, 60_000);
    await store.put("watched", "1");
    await watcher.says(/"value":"1"/);

    await gateway.stop("SIGKILL");
    await store.put("watched", "2");
    await watcher.says(/open\nerror/);
    assert.equal((await send(path)).status, 502);

    await store.close();
    await startGateway();
    await watcher.says(/open\nproblem.*"status":503/, 60_000);
    const responses = await Promise.all([path, "/readyz", "/healthz"].map((one) => send(one)));
    assert.deepEqual(
      responses.map(({ status }) => status),
      [503, 503, 200],
    );

    await startStore();
    await store.put("watched", "3");
    await watcher.says(/"value":"3"/, 60_000);
    assert.deepEqual((await watcher.stop("SIGKILL")).out.match(/(?<="value":")\d/g), ["1", "2", "3"]);
  });
});
