/** A cluster without an operator: the test starts each process ("by hand") at an address of its choice. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { pickPort } from "@rhea/operator/env-node";
import { PeerRole, StoreState, FEATURE_LEVEL } from "@rhea/proto";
import { launch, PROGRAMS, until, type Running } from "./process.js";

/** Finds addresses on which nobody listens now, and that stay free while their owners are away. */
export async function freeAddresses(count: number): Promise<string[]> {
  const ports = new Set<number>();
  while (ports.size < count) ports.add(await pickPort([], ports));
  return [...ports].map((port) => `127.0.0.1:${port}`);
}

/** Addresses by member: `pd-0`, `store-1`. */
export type Addresses = Readonly<Record<string, string>>;

/** Its keys are all its own, and so are its values. */
export class HandCluster {
  /** More flags for the stores. */
  storeFlags: readonly string[] = [];
  /** More flags for single members, and for Node itself. */
  readonly flags: Record<string, readonly string[]> = {};
  nodeFlags: readonly string[] = [];
  /** What stores and PD members run from their next start on. */
  storeProgram = PROGRAMS.store;
  pdProgram = PROGRAMS.pd;
  readonly #folder: string;
  readonly #name: string;
  readonly #pds: readonly string[];
  readonly #stores: readonly string[];
  readonly #running = new Map<string, Running>();
  readonly #values = new Map<string, string>();
  #addresses: Addresses = {};
  #client: RheaClient | undefined;

  constructor(folder: string, name: string, pdCount: number, storeCount = 3) {
    this.#folder = folder;
    this.#name = name;
    this.#pds = Array.from({ length: pdCount }, (_, i) => `pd-${i}`);
    this.#stores = Array.from({ length: storeCount }, (_, i) => `store-${i}`);
  }

  get members(): readonly string[] {
    return [...this.#pds, ...this.#stores];
  }

  get pdAddresses(): string[] {
    return this.#pds.map((name) => this.#addresses[name] ?? "");
  }

  /** Members of one kind, or all. */
  part(kind: "pd" | "store" | "all"): readonly string[] {
    return kind === "all" ? this.members : this.members.filter((member) => member.startsWith(kind));
  }

  dataDirOf(member: string): string {
    return join(this.#folder, this.#name, member);
  }

  /** Gives every member a free address. */
  async pickAddresses(): Promise<Addresses> {
    const free = await freeAddresses(this.members.length);
    return (this.#addresses = Object.fromEntries(this.members.map((member, i) => [member, free[i] ?? ""])));
  }

  /** Starts all members, and resolves with the client when they are replicated and at this build's feature level. */
  async open(): Promise<RheaClient> {
    await this.start(this.members, await this.pickAddresses());
    await this.checkWhole();
    const kv = await this.client();
    const isActive = async () => (await kv.admin.clusterInfo()).featureLevel === FEATURE_LEVEL;
    await until("the feature level is active", isActive, 120_000);
    return kv;
  }

  /** Starts members; those that are not told another address come back at their last one. */
  async start(members: readonly string[], addresses: Addresses = {}): Promise<void> {
    // a client finds stores that moved, but not a PD that moved as a whole
    if (Object.keys(addresses).length > 0) await this.#disconnect();
    this.#addresses = { ...this.#addresses, ...addresses };
    const starting = members.map((member) => {
      const process = this.#launch(member);
      this.#running.set(member, process);
      return process;
    });
    await Promise.all(starting.map((process) => process.says(/ready: /, 180_000)));
  }

  async stop(members: readonly string[], signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    const ending = members.flatMap((member) => this.#running.get(member)?.stop(signal) ?? []);
    for (const member of members) this.#running.delete(member);
    await Promise.all(ending);
  }

  /** The process of a member that runs. */
  process(member: string): Running {
    const running = this.#running.get(member);
    assert(running !== undefined, `${member} does not run`);
    return running;
  }

  /** The one client of this cluster, for as long as it keeps its addresses. */
  async client(): Promise<RheaClient> {
    return (this.#client ??= await connect({ pd: this.pdAddresses, timeoutMs: 30_000 }));
  }

  async write(count: number): Promise<void> {
    const client = await this.client();
    for (let i = 0; i < count; i++) {
      const key = `key/${this.#values.size}`;
      const value = `${this.#name}/${this.#values.size}`;
      await client.put(key, value);
      this.#values.set(key, value);
    }
  }

  /** Every key has this cluster's value, and there is no other. */
  async checkKeys(): Promise<void> {
    const found = new Map<string, string>();
    for await (const { key, value } of (await this.client()).iterator({ start: "", end: "" }))
      found.set(key.toString(), value.toString());
    assert.deepEqual([...found].sort(), [...this.#values].sort(), `the keys of ${this.#name}`);
  }

  /** One read that may fail while the cluster is away, but never with another's answer. */
  async peek(timeoutMs: number): Promise<void> {
    const value = await (await this.client()).get("key/0", { timeoutMs }).catch(() => undefined);
    if (value !== undefined) assert.equal(value.toString(), this.#values.get("key/0"));
  }

  /** All of it is there and nobody else: stores up under their names, every region on all three, every key. */
  async checkWhole(): Promise<void> {
    const names = this.#stores.map((name) => `${this.#name}-${name} up`).join();
    let seen = "";
    await until(
      `${this.#name} is whole`,
      async () => {
        seen = await this.#describe().catch(String);
        return seen === `${names}; 3 voters`;
      },
      60_000,
    ).catch((error: unknown) => {
      throw new Error(`${String(error)}: ${seen}`);
    });
    await this.checkKeys();
  }

  /** Stores as PD lists them, removed ones too, and how many voters regions have. */
  async #describe(): Promise<string> {
    const { admin } = await this.client();
    const stores = await admin.stores({ includeTombstones: true, timeoutMs: 2_000 });
    const { routes } = await admin.regions({ timeoutMs: 2_000 });
    const states = stores.map(({ store, connected }) => {
      const isUp = store?.state === StoreState.STORE_UP && connected;
      return `${store?.name ?? "?"} ${isUp ? "up" : `state ${store?.state ?? "?"}`}`;
    });
    const voters = routes.map(({ region }) => region?.peers.filter(({ role }) => role === PeerRole.VOTER).length ?? 0);
    return `${states.sort().join()}; ${[...new Set(voters)].join()} voters`;
  }

  /** Resolves when a running member has said that another cluster answers at an address of this one. */
  async untilStrangerMet(members: readonly string[]): Promise<void> {
    const running = members.flatMap((member) => this.#running.get(member) ?? []);
    await Promise.any(running.map((process) => process.says(/cluster \d+/, 60_000)));
  }

  /** Closes the client, and ends all members. */
  async close(signal: "SIGTERM" | "SIGKILL" = "SIGKILL"): Promise<void> {
    await this.#disconnect();
    await this.stop([...this.#running.keys()], signal);
  }

  async #disconnect(): Promise<void> {
    const open = this.#client;
    this.#client = undefined;
    await open?.close();
  }

  #launch(member: string): Running {
    const pds = this.pdAddresses;
    const common = [
      ...["--name", `${this.#name}-${member}`, "--data-dir", this.dataDirOf(member)],
      ...["--address", this.#addresses[member] ?? "", "--status-address", "127.0.0.1:0", "--log-level", "warn"],
      ...(this.flags[member] ?? []),
    ];
    const command = member.startsWith("store")
      ? [this.storeProgram, ...common, "--pd", pds.join(","), ...this.storeFlags]
      : [this.pdProgram, ...common, ...(member === "pd-0" ? ["--initial-state", "new"] : ["--join", pds.join(",")])];
    const [first = "", ...rest] = [...this.nodeFlags, ...command];
    return launch(first, rest);
  }
}
