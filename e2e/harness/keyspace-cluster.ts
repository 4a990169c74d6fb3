/** One PD and some stores that serve etcd's API, started by hand. Tests only. */
import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Admin, RheaClient } from "@rhea/client";
import { pickPort } from "@rhea/operator/env-node";
import { PeerRole, keyspaceRange, type KeyspaceInfo, type KeyspaceSettingsInit, type StoreInfo } from "@rhea/proto";
import { startBackupAgent, type BackupAgent } from "./backup-agent.js";
import { HandCluster } from "./hand-cluster.js";
import { Network } from "./network.js";
import { until } from "./process.js";

const PD = "pd-0";
const NAME = "etcd";
const WAIT_LIMIT_MS = 60_000;
/** Of all clusters of this process: one that is starting does not listen yet. */
const takenPorts = new Set<number>();

async function freeAddress(): Promise<string> {
  for (;;) {
    const port = await pickPort([], takenPorts);
    if (takenPorts.has(port)) continue;
    takenPorts.add(port);
    return `127.0.0.1:${port}`;
  }
}

/** Where a keyspace is, as PD knows it. Stores are named `store-0`, `store-1`. */
export interface Placement {
  readonly regionId: number;
  readonly leader: string;
  readonly voters: readonly string[];
}

export class KeyspaceCluster {
  /** Data, and a log for each process that has ended. */
  readonly folder = mkdtempSync(join(tmpdir(), "rhea-keyspaces-"));
  /** Members that ended without being told to. */
  readonly crashed: string[] = [];
  readonly #hand = new HandCluster(this.folder, NAME, 1);
  readonly #network: Network | undefined;
  readonly #ports = new Map<string, { readonly etcd: string; readonly status: string }>();
  readonly #running = new Set<string>();
  readonly #ready = new Set<string>();

  /** `canCut`: members reach each other through proxies in this process, which {@link cutOff} needs. */
  constructor({ canCut = false } = {}) {
    this.#network = canCut ? new Network() : undefined;
  }

  /** Those that run. */
  get stores(): string[] {
    return [...this.#running].filter((member) => member !== PD).sort();
  }

  /** Of all members that run, PD too. */
  get pids(): Map<string, number> {
    return new Map([...this.#running].map((member) => [member, this.#hand.process(member).pid]));
  }

  /** What a Service would send new connections to: stores that have passed their probe and were not told to end. */
  get readyEndpoints(): string[] {
    return [...this.#ready].map((store) => this.endpointOf(store));
  }

  get pdAddresses(): readonly string[] {
    return this.#hand.pdAddresses;
  }

  /** `host:port` of a store's etcd API. */
  endpointOf(store: string): string {
    return this.#ports.get(store)?.etcd ?? assert.fail(`there is no ${store}`);
  }

  statusAddressOf(member: string): string {
    return this.#ports.get(member)?.status ?? assert.fail(`there is no ${member}`);
  }

  dataDirOf(member: string): string {
    return this.#hand.dataDirOf(member);
  }

  /** Archives into {@link folder} until it is stopped. */
  async startBackupAgent(): Promise<BackupAgent> {
    return startBackupAgent(this.#hand.pdAddresses, join(this.folder, "archive"), await freeAddress());
  }

  client(): Promise<RheaClient> {
    return this.#hand.client();
  }

  async admin(): Promise<Admin> {
    return (await this.#hand.client()).admin;
  }

  /** For the stores that start from now on. */
  useStoreProgram(program: string): void {
    this.#hand.storeProgram = program;
  }

  /** For the stores that start from now on. */
  useStoreFlags(flags: readonly string[]): void {
    this.#hand.storeFlags = flags;
  }

  /** For the members that start from now on. */
  useHeap(mib: number): void {
    this.#hand.nodeFlags = [`--max-old-space-size=${mib}`, "--max-semi-space-size=8"];
  }

  /** Starts PD and `count` stores. `spare` more can be started later. */
  async open(count: number, spare = 0): Promise<void> {
    const stores = Array.from({ length: count + spare }, (_, i) => `store-${i}`);
    const addresses: Record<string, string> = {};
    for (const member of [PD, ...stores]) addresses[member] = await this.#place(member);
    await this.#hand.start([], addresses);
    await this.start([PD, ...stores.slice(0, count)]);
    const isWhole = async () => {
      const { routes } = await (await this.admin()).regions();
      return routes[0]?.region?.peers.filter(({ role }) => role === PeerRole.VOTER).length === Math.min(3, count);
    };
    await until("the first region has all its voters", isWhole, WAIT_LIMIT_MS);
  }

  /** Resolves when the stores among them are ready. */
  async start(members: readonly string[]): Promise<void> {
    const starting = this.#hand.start(members);
    for (const member of members) {
      this.#running.add(member);
      void this.#hand.process(member).ended.then(({ code, out, err }) => {
        appendFileSync(join(this.folder, `${member}.log`), `${out}${err}ended with ${code}\n`);
        if (this.#running.delete(member)) this.crashed.push(`${member} ended with ${code}: ${err.slice(-500)}`);
        this.#ready.delete(member);
      });
    }
    await starting;
    for (const store of members.filter((member) => member !== PD)) {
      const probe = () => fetch(`http://${this.#ports.get(store)?.status ?? ""}/readyz`).then(({ ok }) => ok);
      await until(`${store} is ready`, probe, WAIT_LIMIT_MS);
      this.#ready.add(store);
    }
  }

  async stop(members: readonly string[], signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    for (const member of members) {
      this.#running.delete(member);
      this.#ready.delete(member);
    }
    await this.#hand.stop(members, signal);
  }

  signal(store: string, signal: "SIGSTOP" | "SIGCONT"): void {
    this.#hand.process(store).kill(signal);
  }

  /**
   * Nothing passes between a store and the other members until the function returned is called. Its etcd clients still
   * reach it. Linux only.
   */
  cutOff(store: string): () => void {
    assert(this.#network !== undefined, "this cluster was not made with canCut");
    return this.#network.cutOff(store, this.#hand.process(store).pid);
  }

  /** Adds `ms` in each direction between a store and everything but its etcd clients. Linux only. */
  delay(store: string, ms: number): void {
    assert(this.#network !== undefined, "this cluster was not made with canCut");
    this.#network.delay(store, this.#hand.process(store).pid, ms);
  }

  async create(name: string, settings: KeyspaceSettingsInit = {}): Promise<KeyspaceInfo> {
    return (await this.admin()).keyspaces.create(name, { settings }, { timeoutMs: WAIT_LIMIT_MS });
  }

  /** What PD knows of a store. */
  async infoOf(store: string): Promise<StoreInfo & { readonly storeId: number }> {
    const info = (await (await this.admin()).stores()).find((one) => one.store?.name === `${NAME}-${store}`);
    assert(info?.store, `PD does not know ${store}`);
    return { ...info, storeId: info.store.storeId };
  }

  /** Waits until the keyspace has a leader and three voters, and no other peer. */
  placementOf(keyspace: string): Promise<Placement> {
    const startKey = Buffer.from(keyspaceRange(keyspace).start, "latin1");
    const look = async () => {
      const { routes, stores } = await (await this.admin()).regions({ startKey, limit: 1 });
      const nameOf = (id: number) => stores.find(({ storeId }) => storeId === id)?.name.slice(NAME.length + 1) ?? "";
      const { region, leader } = routes[0] ?? {};
      if (!region || !leader || !startKey.equals(region.startKey)) return undefined;
      if (region.peers.length !== 3 || region.peers.some(({ role }) => role !== PeerRole.VOTER)) return undefined;
      const voters = region.peers.map(({ storeId }) => nameOf(storeId));
      return { regionId: region.regionId, leader: nameOf(leader.storeId), voters };
    };
    return until(`keyspace ${keyspace} has a leader and three voters`, look, WAIT_LIMIT_MS);
  }

  async moveLeader(keyspace: string, to: string): Promise<void> {
    const { storeId } = await this.infoOf(to);
    await this.#move(keyspace, { kind: "transfer-leader", storeId }, ({ leader }) => leader === to);
  }

  async movePeer(keyspace: string, from: string, to: string): Promise<void> {
    const [{ storeId: fromStoreId }, { storeId }] = [await this.infoOf(from), await this.infoOf(to)];
    const isDone = ({ voters }: Placement) => voters.includes(to) || !voters.includes(from);
    await this.#move(keyspace, { kind: "replace-peer", storeId, fromStoreId }, isDone);
  }

  /** Ends all processes. `keepFolder`: for whoever looks into a failure. */
  async close(keepFolder = false): Promise<void> {
    this.#running.clear();
    await this.#hand.close();
    this.#network?.close();
    if (!keepFolder) rmSync(this.folder, { recursive: true, force: true });
  }

  /** Asks again and again: PD refuses while it changes the region for reasons of its own. */
  async #move(
    keyspace: string,
    change: Omit<Parameters<Admin["addOperation"]>[0], "regionId">,
    isDone: (placement: Placement) => boolean,
  ): Promise<void> {
    const admin = await this.admin();
    let refusal: unknown = "no refusal";
    const push = async () => {
      const placement = await this.placementOf(keyspace);
      if (isDone(placement)) return true;
      await admin
        .addOperation({ ...change, regionId: placement.regionId })
        .catch((error: unknown) => (refusal = error));
      return false;
    };
    await until(`${change.kind} of keyspace ${keyspace}`, push, WAIT_LIMIT_MS / 2).catch((cause: unknown) => {
      throw new Error(`${String(cause)}; ${String(refusal)}`, { cause });
    });
  }

  /** Gives a member its ports, and returns the address at which others reach it. */
  async #place(member: string): Promise<string> {
    const [address, status, etcd] = [await freeAddress(), await freeAddress(), await freeAddress()];
    const raft = await freeAddress();
    const flags = ["--address", address, "--raft-address", raft, "--status-address", status];
    if (member !== PD) flags.push("--etcd.address", etcd);
    this.#ports.set(member, { etcd, status });
    this.#hand.flags[member] = flags;
    if (this.#network === undefined) return address;
    const front = await this.#network.front(member, address);
    flags.push("--advertise-address", front, "--advertise-raft-address", await this.#network.front(member, raft));
    return front;
  }
}
