/** Programs in every language, which find a RheaUser's Secret through the environment, and outlast its user. */
import assert from "node:assert/strict";
import { randomUUIDv7 } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { connect as connectTcp, createServer, type Socket } from "node:net";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { splitAddress } from "@rhea/common";
import { listenOn } from "@rhea/common/env-node";
import { connectionFiles } from "@rhea/common/kubernetes";
import { closersPerTest, folderPerTest } from "@rhea/testkit";
import { PYTHON, go, hasClientTools } from "../harness/clients.js";
import { launchGateway } from "../harness/gateway.js";
import { hasJavaTools } from "../harness/java.js";
import { inClone } from "../harness/page.js";
import { responseTo } from "../harness/probes.js";
import { until } from "../harness/process.js";
import { CLUSTER_ID, PD, STORES, TlsCluster, tlsFlags } from "../harness/tls-cluster.js";
import { Driver, WAIT_MS, type Entry, type WatchEvent } from "./driver.js";
import { JavaHost } from "./java-host.js";

const PREFIX = "billing/config/";
const KEY = `${PREFIX}currency`;
const [OLD, NEW] = ["app.billing.00000001", "app.billing.00000002"];

/** Replaces all files of a folder at once, as the kubelet does. */
function mount(folder: string, files: Record<string, string>): void {
  mkdirSync(folder, { recursive: true });
  const version = mkdtempSync(join(folder, "..version-"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(version, name), text);
  symlinkSync(version, join(folder, "..next"));
  renameSync(join(folder, "..next"), join(folder, "..data"));
  for (const name of new Set(Object.keys(files)).difference(new Set(readdirSync(folder))))
    symlinkSync(join("..data", name), join(folder, name));
}

/** The header of an encrypted TLS record, which a client first sends to end its handshake. */
const ENCRYPTED_RECORD = Buffer.of(23, 3, 3);

/** Forwards TLS connections. While `losesResponses` is set, only handshakes come back: a client may reconnect. */
class Relays {
  losesResponses = false;
  readonly #sockets = new Set<Socket>();
  readonly #servers: { close(): unknown }[] = [];

  async to(address: string): Promise<string> {
    const { host, port } = splitAddress(address);
    const server = createServer((near) => {
      let isEstablished = false;
      near.on("data", (bytes: Buffer) => (isEstablished ||= bytes.includes(ENCRYPTED_RECORD)));
      const far = connectTcp(port, host).on("data", (bytes) => {
        if (!this.losesResponses || !isEstablished) near.write(bytes);
      });
      near.pipe(far);
      for (const socket of [near, far]) this.#sockets.add(socket.on("error", () => undefined));
      far.on("close", () => near.destroy());
    });
    this.#servers.push(server);
    return listenOn(server, "127.0.0.1:0", "the relay");
  }

  mend(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.losesResponses = false;
  }

  close(): void {
    for (const server of this.#servers) server.close();
    this.mend();
  }
}

/** What the test does with each client. */
interface Program {
  readonly name: string;
  put(key: string): Promise<unknown>;
  deletePrefix(prefix: string): Promise<unknown>;
  cached(): Promise<{ value: string | undefined; isStale: boolean }>;
  /** Resolves once it watches, with a function that returns the values so far. */
  watch(): Promise<() => string[]>;
  /** Resolves once it holds the lock, with a function that tells whether it still does. */
  lock(name: string, ttlMs: number): Promise<() => boolean>;
}

function inNode(kv: RheaClient): Program {
  const quiet = { prefix: PREFIX, onStale: () => undefined };
  let cache: ReturnType<RheaClient["cache"]> | undefined;
  return {
    name: "node",
    put: (key) => kv.put(key, "x", { timeoutMs: WAIT_MS }),
    deletePrefix: (prefix) => kv.deleteRange({ prefix }),
    cached: () =>
      (cache ??= kv.cache(quiet)).then((one) => ({ value: one.get(KEY)?.toString(), isStale: one.isStale })),
    async watch() {
      const [watch, values] = [await kv.watch(quiet), [] as string[]];
      (async () => {
        for await (const event of watch) values.push(event.kind === "put" ? String(event.value) : event.kind);
      })().catch((error: unknown) => values.push(String(error)));
      return () => values;
    },
    async lock(name, leaseMs) {
      const lock = kv.lock(name, { leaseMs, watchdog: true });
      await lock.lock();
      return () => lock.isHeld;
    },
  };
}

function inDriver(name: string, driver: Driver): Program {
  return {
    name,
    put: (key) => driver.call("put", { key, value: "x", timeoutMs: WAIT_MS }),
    deletePrefix: (prefix) => driver.call("deletePrefix", { prefix }),
    async cached() {
      const { entries, isStale } = await driver.call<{ entries: Entry[]; isStale: boolean }>("cached", {
        prefix: PREFIX,
      });
      return { value: entries[0]?.value, isStale };
    },
    async watch() {
      const watch = driver.start<WatchEvent>("watch", { prefix: PREFIX });
      await watch.event(0);
      return () => watch.events.flatMap(({ changes }) => changes.map(({ value }) => value));
    },
    async lock(key, ttlMs) {
      const lock = driver.start("lock", { key, ttlMs });
      let isHeld = true;
      void lock.ended.then(() => (isHeld = false));
      await lock.event(0);
      return () => isHeld;
    },
  };
}

describe("programs whose user is revoked (need Go and .ci/install python-client java)", function () {
  this.timeout(300_000);
  const [at, closers] = [folderPerTest(), closersPerTest()];
  let cluster: TlsCluster;
  let root: RheaClient;
  let java: JavaHost;
  let gatewayUrl = "";

  async function setUser(name: string): Promise<void> {
    await root.admin.setClusterConfig({
      users: { list: [{ name, grants: [{ prefix: "billing/", access: "write" }] }] },
    });
    await cluster.untilKnown(name);
  }

  /** Mounts a new certificate of the user in the gateway's folder or the programs'. */
  async function deliver(name: string, to: "gateway" | "programs"): Promise<void> {
    const { caFile, certFile, keyFile } = await cluster.certificate("client", name);
    const [ca = "", cert = "", key = ""] = [caFile, certFile, keyFile].map((file) => readFileSync(file, "utf8"));
    const addresses = connectionFiles({ clusterId: CLUSTER_ID, pd: [cluster.address(PD)], stores: [] }, true);
    const files =
      to === "gateway"
        ? { "users.json": JSON.stringify([{ name }]), [`user-${name}.crt`]: cert, [`user-${name}.key`]: key }
        : { ...addresses, endpoints: gatewayUrl, "tls.crt": cert, "tls.key": key };
    mount(at(to), { "ca.crt": ca, ...files });
  }

  async function startPrograms(relays?: Relays): Promise<Program[]> {
    const env: NodeJS.ProcessEnv = { RHEA_CREDENTIALS_DIR: at("programs"), PYTHONPATH: inClone("clients/python/src") };
    const routes = new Map<string, string>();
    if (relays !== undefined) {
      env["RHEA_ENDPOINTS"] = `https://${await relays.to(new URL(gatewayUrl).host)}`;
      for (const store of STORES) routes.set(cluster.address(store), await relays.to(cluster.address(store)));
    }
    const start = (name: string, ...command: string[]): Program => {
      const driver = new Driver([...command, ""], env);
      closers.keep({ close: () => driver.signal("SIGKILL") });
      return inDriver(name, driver);
    };
    const options = { credentialsDir: at("programs"), dial: (address: string) => routes.get(address) ?? address };
    return [
      inNode(closers.keep(await connect(options, { warn: () => undefined }))),
      start("go", at("driver")),
      start("python", PYTHON, "-B", inClone("e2e/clients/driver/main.py"), "asyncio"),
      inDriver("java", java.driver([""], env)),
    ];
  }

  /** Returns the status of a write in plain HTTP, with the programs' files. */
  async function keyedPut(idempotencyKey: string): Promise<number | undefined> {
    const [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map((name) => readFileSync(at("programs", name)));
    const options = { ca, cert, key, agent: false, method: "PUT", headers: { "idempotency-key": idempotencyKey } };
    return (await responseTo(request(`${gatewayUrl}/v1/kv/billing/keyed`, options))).resume().statusCode;
  }

  const each = <T>(programs: Program[], run: (program: Program, index: number) => Promise<T>): Promise<T[]> =>
    Promise.all(
      programs.map((program, index) =>
        run(program, index).catch((cause: unknown) => {
          throw new Error(`${program.name}: ${String(cause)}`, { cause });
        }),
      ),
    );
  const failureOf = (call: Promise<unknown>): Promise<string> => call.then(() => "", String);

  async function assertDeletedUserCannotStart(): Promise<void> {
    await deliver(OLD, "programs");
    await each(await startPrograms(), async (program) => {
      const refusal = new RegExp(`${OLD} is not a user|has no user ${OLD}`);
      assert.match(await failureOf(program.lock("billing/a", WAIT_MS)), refusal);
      assert.match(await failureOf(program.watch()), refusal);
    });
  }

  beforeEach(async function () {
    if (!hasClientTools() || !hasJavaTools()) this.skip();
    java = closers.keep(await JavaHost.start());
    cluster = closers.keep(new TlsCluster());
    [root] = await Promise.all([cluster.open(), go(["build", "-o", at("driver"), "."], inClone("e2e/clients/driver"))]);
    await Promise.all([setUser(OLD), deliver(OLD, "gateway"), root.put(KEY, "EUR")]);
    const tls = tlsFlags(await cluster.certificate("gateway", "gateway"));
    const flags = [...tls, "--cluster-id", String(CLUSTER_ID), "--users-dir", at("gateway")];
    gatewayUrl = (await launchGateway(cluster.address(PD), ...flags)).url;
    await deliver(OLD, "programs");
  });

  it("keep their caches, watches and locks, and apply no write twice", async () => {
    const relays = closers.keep(new Relays());
    const [programs, writers] = [await startPrograms(), await startPrograms(relays)];
    const blocker = root.lock("billing/queue", { leaseMs: WAIT_MS });
    await blocker.lock();
    const states = await each(programs, async (program) => ({
      cache: await program.cached(),
      watched: await program.watch(),
      holdsShort: await program.lock(`billing/short/${program.name}`, 3_000),
      holdsLong: await program.lock(`billing/long/${program.name}`, WAIT_MS),
    }));
    const waiting = each(programs, async (program) => {
      await program.lock("billing/queue", WAIT_MS);
      await root.breakLock("billing/queue");
    });

    await each(writers, (writer) => writer.put(`billing/warm/${writer.name}`));
    relays.losesResponses = true;
    const writes = each(writers, (writer) => failureOf(writer.put(`billing/once/${writer.name}`)));
    await each(writers, async ({ name }) => {
      await until("the write is applied", () => root.containsKey(`billing/once/${name}`), WAIT_MS);
      await root.put(`billing/once/${name}`, "later");
    });

    const earlyKey = randomUUIDv7();
    assert.equal(await keyedPut(earlyKey), 204);

    await setUser(NEW);
    await root.put(KEY, "USD");
    await blocker.unlock();
    await each(programs, async (program, index) => {
      await until("its cache is stale", async () => (await program.cached()).isStale, WAIT_MS);
      assert.equal((await program.cached()).value, "EUR");
      assert.match(await failureOf(program.put("billing/a")), new RegExp(`${OLD} is not a user`));
      await until("its short lease is lost", async () => !states[index]!.holdsShort(), WAIT_MS);
    });
    await deliver(NEW, "gateway");
    await each(programs.slice(1), async (program) => {
      const isUnknown = async () => (await failureOf(program.put("billing/a"))).includes(`has no user ${OLD}`);
      await until("the gateway has dropped the old user", isUnknown, WAIT_MS);
    });
    const again = each(programs, (program) => program.lock(`billing/short/${program.name}`, WAIT_MS));
    await root.put(KEY, "CHF");

    await deliver(NEW, "programs");
    // A call can still join a batch whose connection was being opened with the old certificate.
    await each(programs.slice(1), (program) => program.put("billing/a").catch(() => program.put("billing/a")));
    await each(programs, async (program, index) => {
      const { watched, holdsLong } = states[index]!;
      await until("its cache has caught up", async () => (await program.cached()).value === "CHF", WAIT_MS);
      await until("its watch has caught up", async () => watched().length >= 2, WAIT_MS);
      assert.deepEqual([watched(), (await program.cached()).isStale, holdsLong()], [["USD", "CHF"], false, true]);
      await program.deletePrefix(`billing/warm/${program.name}`);
      assert.equal(await root.containsKey(`billing/warm/${program.name}`), false);
    });
    await Promise.all([waiting, again]);
    assert.deepEqual([await keyedPut(earlyKey), await keyedPut(randomUUIDv7())], [422, 204]);

    relays.mend();
    const [ofNode, ...ofOthers] = await writes;
    // The Node.js client polls its files, so it may still be refused.
    assert.match(ofNode ?? "", /^$|may have been applied/);
    assert.deepEqual(ofOthers, ["", "", ""]);
    for (const { name } of writers) assert.equal(String(await root.get(`billing/once/${name}`)), "later", name);

    await assertDeletedUserCannotStart();
  });
});
