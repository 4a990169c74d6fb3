/**
 * What PD keeps and under which keys: `cluster`, `config`, `ids`, `feature`, `loss`, `timestamps`, `store/ID`,
 * `pins/ID`, `region/ID`, `operation/ID`, `member/ID`, `guest/ID`, `former/ID` (ids as 16 hexadecimal digits).
 */
import { InvariantError, RheaError, invariant } from "@rhea/common";
import {
  ClusterConfig,
  Operation,
  PdBootstrapRecord,
  PdFeatureLevel,
  PdGuestRecord,
  PdIdWindow,
  PdLoss,
  PdMemberRecord,
  PdStoreRecord,
  Region,
  StoreLearners,
  type PdBootstrapRecordInit,
} from "@rhea/proto";
import {
  describeRegion,
  pinsFromProto,
  pinsToProto,
  rangesOverlap,
  regionFromProto,
  regionToProto,
  storeFromRecord,
  storeToRecord,
  type KeyRange,
  type RegionDescriptor,
  type StoreView,
} from "../cluster/index.js";
import { memberFromRecord, memberToRecord, type MemberRecord } from "../members/index.js";
import { operationFromProto, operationToProto, type OperationView } from "../operations/index.js";
import { guestPrefix } from "./guest-metadata.js";
import type { MetadataEntry, MetadataStore } from "./metadata-store.js";

const CLUSTER_KEY = "cluster";
const CONFIG_KEY = "config";
const IDS_KEY = "ids";
const FEATURE_KEY = "feature";
const LOSS_KEY = "loss";
/** An empty record. */
const AWAITS_INIT_KEY = "awaits-init";
/** The first id that is allocated: 1 is PD's own group. `moveIdEnd` takes it to mean that no record exists. */
export const FIRST_ID = 2;

/** Regions per write: far below the message size limit. */
const BATCH = 1000;

const idKey = (kind: "store" | "pins" | "region" | "operation" | "member" | "guest" | "former", id: number) =>
  `${kind}/${id.toString(16).padStart(16, "0")}`;

/** Everything that was persisted. */
export interface PersistedState {
  readonly bootstrap: PdBootstrapRecord | undefined;
  /** What SetClusterConfig wrote; absent fields were never set. */
  readonly config: ClusterConfig;
  /** Ids below it may have been allocated. */
  readonly idEnd: number;
  readonly stores: readonly NonNullable<ReturnType<typeof storeFromRecord>>[];
  /** In no order; where two overlap the higher version is right. */
  readonly regions: readonly RegionDescriptor[];
  /** By store. */
  readonly pins: ReadonlyMap<number, readonly KeyRange[]>;
  readonly operations: readonly OperationView[];
  /** PD's members, removed ones too. */
  readonly members: readonly MemberRecord[];
  /** As recorded, which may be below `MIN_LEVEL`; 0: none. */
  readonly featureLevel: number;
  /** The marker of a metadata loss, with the progress of its rebuild. Undefined if the metadata was never lost. */
  readonly loss: PdLoss | undefined;
  /** PD has started empty, and nobody has said yet that the cluster is new. */
  readonly awaitsInit: boolean;
}

/**
 * Reads and writes PD's records for one term of leadership. A leader loads them once and then trusts its memory, so
 * late writes from the same member's earlier term must be fenced: raft would accept them, and the current leader would
 * never see them.
 */
export class Records {
  readonly #metadata: MetadataStore;
  /** Raft applies writes in the order of their proposal, so `close` waits only for the last. */
  #lastWrite: Promise<unknown> = Promise.resolve();
  #featureLevel = 0;
  #isClosed = false;

  constructor(metadata: MetadataStore) {
    this.#metadata = metadata;
  }

  /** For the timestamp oracle, which has its own record and rereads it on every round. */
  get metadata(): MetadataStore {
    return this.#metadata;
  }

  /** The level that was loaded, or that a write since may have stored. */
  get featureLevel(): number {
    return this.#featureLevel;
  }

  /** Reads everything. Call after leadership is confirmed. `nowMs`: where the clocks of resumed operations start. */
  async load(nowMs: number): Promise<PersistedState> {
    const one = async (key: string) => (await this.#metadata.scan(key)).find((entry) => entry.key === key)?.value;
    const [bootstrap, config, ids] = [await one(CLUSTER_KEY), await one(CONFIG_KEY), await one(IDS_KEY)];
    const feature = await one(FEATURE_KEY);
    const featureLevel = feature === undefined ? 0 : PdFeatureLevel.decode(feature).level;
    this.#featureLevel = featureLevel;
    await this.#metadata.raiseFeatureLevel(featureLevel);
    const loss = await one(LOSS_KEY);
    const stores = await this.#metadata.scan("store/");
    const regions = await this.#metadata.scan("region/");
    const operations = await this.#metadata.scan("operation/");
    const pins = (await this.#metadata.scan("pins/")).map(({ value }) => StoreLearners.decode(value));
    return {
      bootstrap: bootstrap === undefined ? undefined : PdBootstrapRecord.decode(bootstrap),
      config: ClusterConfig.decode(config ?? new Uint8Array()),
      idEnd: ids === undefined ? FIRST_ID : PdIdWindow.decode(ids).end,
      stores: stores.map(({ key, value }) => {
        const store = storeFromRecord(PdStoreRecord.decode(value));
        if (store === undefined) throw new InvariantError(`metadata: record ${key} holds no store`);
        return store;
      }),
      regions: regions.map(({ value }) => regionFromProto(Region.decode(value))),
      pins: new Map(pins.map((record) => [record.storeId, pinsFromProto(record)])),
      operations: operations.flatMap(({ value }) => operationFromProto(Operation.decode(value), nowMs) ?? []),
      members: await this.members(),
      featureLevel,
      loss: loss === undefined ? undefined : PdLoss.decode(loss),
      awaitsInit: (await one(AWAITS_INIT_KEY)) !== undefined,
    };
  }

  /** The records of PD's members as applied here; on a follower they may be a little old. */
  async members(): Promise<readonly MemberRecord[]> {
    const members = await this.#metadata.scan("member/");
    return members.flatMap(({ value }) => memberFromRecord(PdMemberRecord.decode(value)) ?? []);
  }

  /** What SetClusterConfig wrote, as applied here. */
  async config(): Promise<ClusterConfig> {
    const entry = (await this.#metadata.scan(CONFIG_KEY)).find(({ key }) => key === CONFIG_KEY);
    return ClusterConfig.decode(entry?.value ?? new Uint8Array());
  }

  async saveMember(member: MemberRecord): Promise<void> {
    const value = PdMemberRecord.encode(memberToRecord(member)).finish();
    await this.#put([{ key: idKey("member", member.memberId), value }]);
  }

  /** Persists the feature level. PD's own log entries may then use that level too. */
  async saveFeatureLevel(level: number): Promise<void> {
    invariant(level >= this.#featureLevel, `the feature level ${this.#featureLevel} would become ${level}`);
    this.#featureLevel = level;
    await this.#put([{ key: FEATURE_KEY, value: PdFeatureLevel.encode({ level }).finish() }]);
    await this.#metadata.raiseFeatureLevel(level);
  }

  async saveLoss(loss: PdLoss): Promise<void> {
    await this.#put([{ key: LOSS_KEY, value: PdLoss.encode(loss).finish() }]);
  }

  async saveAwaitsInit(awaitsInit: boolean): Promise<void> {
    if (awaitsInit) await this.#put([{ key: AWAITS_INIT_KEY, value: new Uint8Array() }]);
    else await this.#delete([AWAITS_INIT_KEY]);
  }

  /** Puts these regions in the place of all that are recorded. Throws InvariantError if any overlap. */
  async replaceRegions(regions: readonly RegionDescriptor[]): Promise<void> {
    const sorted = regions.toSorted((a, b) => (a.startKey < b.startKey ? -1 : 1));
    for (const [at, region] of sorted.entries()) {
      const next = sorted[at + 1];
      if (next !== undefined && rangesOverlap(region, next))
        throw new InvariantError(`${describeRegion(region)} would overlap ${describeRegion(next)}`);
    }
    const wanted = new Set(regions.map(({ regionId }) => idKey("region", regionId)));
    const old = (await this.#metadata.scan("region/")).map(({ key }) => key).filter((key) => !wanted.has(key));
    for (let at = 0; at < old.length; at += BATCH) await this.#delete(old.slice(at, at + BATCH));
    for (let at = 0; at < regions.length; at += BATCH) await this.saveRegions(regions.slice(at, at + BATCH), []);
  }

  /** Records the first region unless one is recorded: exactly one caller wins. */
  async bootstrap(record: PdBootstrapRecordInit): Promise<boolean> {
    return this.#compareAndPut(CLUSTER_KEY, undefined, PdBootstrapRecord.encode(record).finish());
  }

  /** Overwrites the bootstrap record, after the metadata was copied from another cluster or rebuilt from the stores. */
  async saveBootstrap(record: PdBootstrapRecordInit): Promise<void> {
    await this.#put([{ key: CLUSTER_KEY, value: PdBootstrapRecord.encode(record).finish() }]);
  }

  /** Reads the winner's record. */
  async readBootstrap(): Promise<PdBootstrapRecord | undefined> {
    const entry = (await this.#metadata.scan(CLUSTER_KEY)).find(({ key }) => key === CLUSTER_KEY);
    return entry === undefined ? undefined : PdBootstrapRecord.decode(entry.value);
  }

  async saveConfig(config: ClusterConfig): Promise<void> {
    await this.#put([{ key: CONFIG_KEY, value: ClusterConfig.encode(config).finish() }]);
  }

  async saveStore(store: StoreView): Promise<void> {
    const value = PdStoreRecord.encode(storeToRecord(store)).finish();
    await this.#put([{ key: idKey("store", store.storeId), value }]);
  }

  /** Replaces the ranges that are pinned on a store. */
  async savePins(storeId: number, ranges: readonly KeyRange[]): Promise<void> {
    const key = idKey("pins", storeId);
    if (ranges.length === 0) await this.#delete([key]);
    else await this.#put([{ key, value: StoreLearners.encode(pinsToProto(storeId, ranges)).finish() }]);
  }

  /**
   * Moves the end of the id window from `from` to `to`. Returns false when another leader has moved it: this one is
   * stale.
   */
  async moveIdEnd(from: number, to: number): Promise<boolean> {
    invariant(to > from, `the end of the ids, ${from}, would become ${to}`);
    const expect = from === FIRST_ID ? undefined : PdIdWindow.encode({ end: from }).finish();
    return this.#compareAndPut(IDS_KEY, expect, PdIdWindow.encode({ end: to }).finish());
  }

  /**
   * Writes regions, then removes the evicted. A crash in between leaves an older overlapping record, which loading
   * drops.
   */
  async saveRegions(changed: readonly RegionDescriptor[], removedIds: readonly number[]): Promise<void> {
    const entries: MetadataEntry[] = changed.map((region) => ({
      key: idKey("region", region.regionId),
      value: Region.encode(regionToProto(region)).finish(),
    }));
    if (entries.length > 0) await this.#put(entries);
    if (removedIds.length > 0) await this.#delete(removedIds.map((id) => idKey("region", id)));
  }

  async saveOperation(operation: OperationView, nowMs: number): Promise<void> {
    const value = Operation.encode(operationToProto(operation, nowMs)).finish();
    await this.#put([{ key: idKey("operation", operation.operationId), value }]);
  }

  /** Removes all of them. */
  async removeOperations(): Promise<void> {
    const keys = (await this.#metadata.scan("operation/")).map(({ key }) => key);
    if (keys.length > 0) await this.#delete(keys);
  }

  async removeOperation(operationId: number): Promise<void> {
    await this.#delete([idKey("operation", operationId)]);
  }

  /** The guests (other clusters that share this PD) as applied here, including those being removed. */
  async guests(): Promise<readonly PdGuestRecord[]> {
    return (await this.#metadata.scan("guest/")).map(({ value }) => PdGuestRecord.decode(value));
  }

  /** The CAs of the guests that have any, by cluster id, as applied here. */
  async guestAuthorities(): Promise<ReadonlyMap<number, string>> {
    const guests = (await this.guests()).filter(({ authorities }) => authorities !== "");
    return new Map(guests.map(({ clusterId, authorities }) => [clusterId, authorities]));
  }

  async wasGuest(clusterId: number): Promise<boolean> {
    return (await this.#metadata.scan(idKey("former", clusterId))).length > 0;
  }

  /** Atomically also writes the lost-metadata marker of a guest that has data, or the tombstone of a removed guest. */
  async saveGuest(guest: PdGuestRecord, loss?: PdLoss): Promise<void> {
    const { clusterId, removed } = guest;
    const value = PdGuestRecord.encode(guest).finish();
    await this.#put([
      { key: idKey("guest", clusterId), value },
      ...(removed ? [{ key: idKey("former", clusterId), value }] : []),
      ...(loss === undefined ? [] : [{ key: guestPrefix(clusterId) + LOSS_KEY, value: PdLoss.encode(loss).finish() }]),
    ]);
  }

  /** Deletes the records of a removed guest, its own last: if interrupted, the next leader resumes the purge. */
  async purgeGuest(clusterId: number): Promise<void> {
    const keys = (await this.#metadata.scan(guestPrefix(clusterId))).map(({ key }) => key);
    keys.push(idKey("guest", clusterId));
    for (let at = 0; at < keys.length; at += BATCH) await this.#delete(keys.slice(at, at + BATCH));
  }

  /** Refuses all further writes with NOT_LEADER. Resolves when those in progress have ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#lastWrite.catch(() => undefined); // its caller has the error
  }

  #put(entries: readonly MetadataEntry[]): Promise<void> {
    return this.#write(() => this.#metadata.put(entries));
  }

  #delete(keys: readonly string[]): Promise<void> {
    return this.#write(() => this.#metadata.delete(keys));
  }

  #compareAndPut(key: string, expect: Uint8Array | undefined, value: Uint8Array): Promise<boolean> {
    return this.#write(() => this.#metadata.compareAndPut(key, expect, value));
  }

  #write<T>(write: () => Promise<T>): Promise<T> {
    if (this.#isClosed) throw new RheaError("NOT_LEADER", "PD's leadership changed before this was written: retry");
    const written = write();
    this.#lastWrite = written;
    return written;
  }
}
