import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import type { RheaClient } from "@rhea/client";
import { KvMethods, PdMethods, RaftMethods, type Region, type Store } from "@rhea/proto";
import { setBoundary } from "../harness/boundaries.js";
import { pageOf } from "../harness/probes.js";
import { isAlive, killAll, until } from "../harness/process.js";
import { CLUSTER_ID, PD, STORES, TlsCluster, untilReplicated } from "../harness/tls-cluster.js";
import { RawCaller } from "./caller.js";
import { callAfterGoodbye, sendBursts, wildBursts } from "./frames.js";
import { METHODS, chooser, damagedRequest, validRequest, type AnyMethod, type Choose } from "./messages.js";

const INPUTS = Number(process.env["RHEA_ABUSE_INPUTS"] ?? 500);
const ROUND = 1_000;
const AT_ONCE = 8;
const MAX_GROWTH_MIB = 100;
const KEPT = Array.from({ length: 50 }, (_, i) => `kept/${i}`).sort();

/** Written out here, not taken from the table that is under test. */
const FOR_CLIENTS = [
  "Kv/Operations",
  "Kv/Routes",
  "Kv/Revocation",
  "Pd/ClusterInfo",
  "Pd/GetUsage",
  "Pd/Timestamps",
  "Pd/GetRegion",
  "Pd/ScanRegions",
  "Pd/GetStores",
];
/** With these an administrator may take data or stores away, or close the cluster, as it should. */
const DESTRUCTIVE =
  /Kv\/Operations|DrainStore|RemoveStore|ReportDiskLost|ResetPeers|SetRestore|CommitRecovery|Recovery\/Enter/;

describe("a cluster that is abused", function () {
  this.timeout(120_000 + 20 * INPUTS);
  let cluster: TlsCluster;
  let root: RheaClient;
  let choose: Choose;
  let regions: readonly Region[];
  let stores: readonly Store[];
  const callers: RawCaller[] = [];

  const callerAs = async (role: string, name: string, clusterId = CLUSTER_ID) => {
    const caller = new RawCaller(await cluster.certificate(role, name, clusterId));
    callers.push(caller);
    return caller;
  };
  const send = (caller: RawCaller, method: AnyMethod, make: typeof validRequest) => {
    const to = choose(stores);
    const subject = { region: choose(regions), to, from: choose(stores.filter((store) => store !== to)) };
    const address = method.path.startsWith("/rhea.Pd/")
      ? cluster.address(PD)
      : method.isForPeers
        ? to.raftAddress
        : to.address;
    return caller.send(address, method, make(method, subject, choose));
  };
  const page = (member: string, path: string) => pageOf(cluster.address(member, "status"), path);
  const checkWhole = async () => {
    for (const [name, running] of cluster.processes)
      assert.ok(isAlive(running.pid), `${name} ended: ${running.said().slice(-1_500)}`);
    await root.put("open/alive", "yes");
    const rows = (await root.scan()).map(({ key, value }) => `${key.toString()}=${value.toString()}`);
    assert.deepEqual(
      rows.filter((row) => !row.startsWith("open/")),
      KEPT.map((key) => `${key}=${key}`),
    );
    await untilReplicated(root);
    const known = await root.admin.regions();
    regions = known.routes.flatMap(({ region }) => region ?? []);
    stores = known.stores;
  };

  before(async () => {
    cluster = new TlsCluster();
    root = await cluster.open();
    await root.putAll(KEPT.map((key) => ({ key, value: key })));
    const grants = [
      { prefix: "open/", access: "write" },
      { prefix: "kept/", access: "read" },
    ];
    await root.admin.setClusterConfig({ users: { list: [{ name: "mallory", grants }] } });
    await checkWhole();
  });
  beforeEach(() => {
    choose = chooser(Number(process.env["RHEA_TEST_SEED"]));
  });
  afterEach(() => {
    for (const caller of callers.splice(0)) caller.close();
  });
  after(() => cluster.close());

  it("lets a client call nine methods, and another cluster or a certificate without a readable role none", async () => {
    for (const [caller, allowed] of [
      [await callerAs("client", "mallory"), FOR_CLIENTS],
      [await callerAs("admin", "root", CLUSTER_ID + 1), []],
      [await callerAs("client", "Mallory"), []],
      [await callerAs("root", "root"), []],
      [await callerAs("", "old"), []],
    ] as const) {
      const passed: string[] = [];
      for (const method of METHODS) {
        let code = await send(caller, method, validRequest);
        // A refusal now and then takes its connection with it. That is no answer either way.
        for (let left = 3; code === "UNAVAILABLE" && left > 0; left--) code = await send(caller, method, validRequest);
        if (code !== "PERMISSION_DENIED") passed.push(method.path.slice("/rhea.".length));
      }
      assert.deepEqual(passed, allowed);
    }
    assert.match(await page(PD, "/metrics"), /^rhea_pd_refused_calls_total\{method="\/rhea.Pd\/RemoveStore"\} [1-9]/m);
    const metrics = await Promise.all(STORES.map((store) => page(store, "/metrics")));
    assert.match(metrics.join(), /^rhea_store_refused_calls_total\{method="\/rhea.Raft\/Messages"\} [1-9]/m);
    await checkWhole();
  });

  it("tells no client and no administrator a store's uuid or boot nonce", async () => {
    const told: string[] = [];
    const note = (key: string, value: unknown) => {
      if (/^(uuid|bootNonce)$/.test(key)) assert.doesNotMatch(JSON.stringify(value), /\d/, `${key} is told`);
      if (key === "raftAddress") told.push(key);
      return value;
    };
    const askers = [await callerAs("admin", "root"), await callerAs("client", "mallory")];
    for (const method of METHODS.filter(({ path }) => /\/(Get|Scan|List|Routes|ClusterInfo)/.test(path))) {
      const answers: unknown[] = [];
      const decodeResponse = (bytes: Uint8Array) => {
        const answer = method.decodeResponse(bytes);
        answers.push(answer);
        return answer;
      };
      for (const caller of askers) await send(caller, { ...method, decodeResponse }, validRequest);
      JSON.stringify(answers, note);
    }
    assert.ok(told.length > STORES.length);
  });

  it("lets no store speak raft in the name of another", async () => {
    const rogue = await callerAs("store", "store-9");
    for (const method of [RaftMethods.Admission, RaftMethods.Messages, RaftMethods.Snapshot])
      assert.equal(await send(rogue, method, validRequest), "PERMISSION_DENIED", method.path);
    await checkWhole();
  });

  it("serves raft on a port of its own alone, and to a member of PD only in its own name", async () => {
    for (const [role, member] of [
      ["store", "store-0"],
      ["pd", PD],
    ] as const) {
      const peer = await callerAs(role, "another");
      const greet = (port: "calls" | "raft") =>
        peer.send(cluster.address(member, port), RaftMethods.Messages, Buffer.alloc(0));
      assert.deepEqual([await greet("calls"), await greet("raft")], ["PERMISSION_DENIED", "INVALID_ARGUMENT"]);
    }
    const handshake = { protocolVersion: 1, clusterId: CLUSTER_ID, storeId: 1, toStoreId: 1 };
    const rogue = await callerAs("pd", "pd-9");
    assert.equal(
      await rogue.send(
        cluster.address(PD, "raft"),
        RaftMethods.Messages,
        RaftMethods.Messages.encodeRequest({ handshake }),
      ),
      "PERMISSION_DENIED",
    );
  });

  it("lets no store register at a host that its certificate does not name", async () => {
    const rogue = await callerAs("store", "store-9");
    for (const where of [{ address: "example.com:1" }, { address: "127.0.0.1:1", raftAddress: "[::2]:1" }]) {
      const request = PdMethods.PutStore.encodeRequest({
        header: { clusterId: CLUSTER_ID },
        store: { name: "store-9", ...where },
      });
      assert.equal(await rogue.send(cluster.address(PD), PdMethods.PutStore, request), "PERMISSION_DENIED");
    }
  });

  it("ends at SIGTERM while a connection has not finished its handshake", async () => {
    const socket = connect(Number(cluster.address(PD).split(":")[1]), "127.0.0.1").on("error", () => undefined);
    await once(socket, "connect");
    await page(PD, "/livez");
    const pd = cluster.processes.get(PD);
    pd?.kill("SIGTERM");
    await until("PD has ended", async () => !isAlive(pd?.pid ?? 0) || undefined, 8_000).finally(() => socket.destroy());
    await cluster.start([PD]);
    await checkWhole();
  });

  it("shows no key on a page or in a log, not even one at which a region begins", async () => {
    const splitKey = "open/secret";
    await setBoundary(root.admin, splitKey, true);
    await checkWhole();
    assert.match(await page("store-2", "/debug/regions"), /^off/);
    const forms = (["utf8", "hex", "base64url"] as const).map((form) => Buffer.from(splitKey).toString(form));
    for (const [member, running] of cluster.processes) {
      const paths = (await page(member, "/")).trim().split(" ").slice(1);
      assert.ok(paths.length > 3);
      for (const text of [running.said(), ...(await Promise.all(paths.map((path) => page(member, `${path}?verbose`))))])
        assert.doesNotMatch(text, new RegExp(forms.join("|")));
    }
  });

  it(`keeps its processes, data and memory over ${INPUTS} damaged messages, and starts again after them`, async () => {
    const client = await callerAs("client", "mallory");
    const attackers: readonly (readonly [RawCaller, readonly AnyMethod[]])[] = [
      [client, [KvMethods.Operations]],
      [client, [KvMethods.Operations]],
      [client, METHODS],
      [await callerAs("admin", "careless"), METHODS.filter(({ path }) => !DESTRUCTIVE.test(path))],
      [await callerAs("store", "store-9"), METHODS],
      [await callerAs("pd", "pd-9"), METHODS],
    ];
    const before = [PD, ...STORES].map((store) => cluster.residentMib(store));
    for (let sent = 0; sent < INPUTS; sent += ROUND) {
      const lanes = Array.from({ length: AT_ONCE }, async () => {
        for (let i = 0; i < ROUND / AT_ONCE; i++) {
          const [caller, methods] = choose(attackers);
          await send(caller, choose(methods), damagedRequest);
        }
      });
      await Promise.all(lanes);
      await checkWhole();
      for (const [i, store] of [PD, ...STORES].entries()) {
        const isBack = async () => cluster.residentMib(store) < (before[i] ?? 0) + MAX_GROWTH_MIB || undefined;
        await until(`the memory of ${store} is back at ${before[i]} MiB`, isBack, 60_000);
      }
    }
    await killAll();
    await cluster.start([PD, ...STORES]);
    await checkWhole();
  });

  it(`lives through ${INPUTS / 10} connections of wild HTTP/2 frames`, async () => {
    const tls = await cluster.certificate("client", "mallory");
    const addresses = [cluster.address(PD), cluster.address("store-0"), cluster.address("store-1", "raft")];
    const all = Array.from(
      { length: INPUTS / 10 },
      () => [choose(addresses), choose([wildBursts, wildBursts, callAfterGoodbye])(choose)] as const,
    ).values();
    let answered = 0;
    const lanes = Array.from({ length: AT_ONCE }, async () => {
      for (const [address, bursts] of all) if ((await sendBursts(address, tls, bursts)) > 100) answered++;
    });
    await Promise.all(lanes);
    await checkWhole();
    assert.ok(answered > INPUTS / 100, `only ${answered} connections got as far as an answer`);
  });

  it("takes no costly key exchange, and no more bytes after a handshake without HTTP/2", async () => {
    const files = await cluster.certificate("client", "mallory");
    const [ca, cert, key] = [files.caFile, files.certFile, files.keyFile].map((file) => readFileSync(file));
    const options = { host: "127.0.0.1", port: Number(cluster.address(PD).split(":")[1]), ca, cert, key };
    await assert.rejects(once(connectTls({ ...options, ecdhCurve: "P-521" }), "secureConnect"));
    const halfOpen = { ...options, allowHalfOpen: true };
    const socket = connectTls(halfOpen).on("error", () => undefined);
    const write = () => new Promise((resolve) => socket.write(Buffer.alloc(1 << 20), resolve));
    let answer = "";
    socket.on("data", (bytes: Buffer) => (answer += String(bytes)));
    for (let mib = 0; !socket.destroyed; mib++) {
      assert.ok(mib < 64, "it goes on reading");
      await write();
    }
    assert.equal(answer, "");
  });

  it("serves while nonsense and half requests stand open on all its ports", async () => {
    const nonsense = [
      "",
      "GET // HTTP/1.1\r\nHost: x\r\n\r\n",
      "GET /%zz?% HTTP/1.0\r\n\r\n",
      "GET /metrics HT",
      "\x16\x03\x01\x7f",
    ];
    const addresses = [PD, ...STORES].flatMap((member) => [
      cluster.address(member),
      cluster.address(member, "raft"),
      cluster.address(member, "status"),
    ]);
    const opening = addresses.flatMap((address) =>
      nonsense.map(async (text) => {
        const socket = connect(Number(address.split(":")[1]), "127.0.0.1");
        await once(socket, "connect");
        socket.on("error", () => socket.destroy()).write(text);
        return socket;
      }),
    );
    const sockets = await Promise.all(opening);
    await checkWhole().finally(() => sockets.forEach((socket) => socket.destroy()));
  });
});
