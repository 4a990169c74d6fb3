/** An engine with one region on a fake log and key-value engine, and the calls that tests make on it. Tests only. */
import assert from "node:assert/strict";
import { readWholeFile, replaceFile, type RheaError, type ErrorCode } from "@rhea/common";
import { CommandKind, ReadKind, type CommandInit, type CommandResult } from "@rhea/proto";
import type { SnapshotFiles, UnknownPeerMessage } from "@rhea/raft";
import { rejection } from "@rhea/testkit";
import type { InitialRegion, RegionHandle, StoreEngineOptions } from "../base/api.js";
import { openEngine } from "../engine/open-engine.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import type { Region } from "../region/region.js";
import { loadSnapshot } from "../region/snapshot-load.js";
import { saveSnapshot } from "../region/snapshot-save.js";
import { createFakeKv, type FakeKv } from "./fake-kv.js";
import { FakeRaft } from "./fake-raft.js";
import { storesThatHold, type Others } from "./fake-stores.js";
import { createVirtualEnv, type VirtualEnv } from "./virtual-env.js";

/** The region: over the whole keyspace, with peer 11 on store 1. */
export const REGION = 10;
/** Bytes of Latin-1 text. */
export const bytes = (text: string): Buffer => Buffer.from(text, "latin1");

/** A store of one region, and its levers. */
export interface Subject {
  readonly env: VirtualEnv;
  readonly kv: FakeKv;
  readonly raft: FakeRaft;
  /** The stores that it knows, if any. */
  readonly stores: readonly number[] | undefined;
  readonly engine: StoreEngineCore;
  readonly region: RegionHandle;
  /** The region from within. */
  readonly internal: Region;
}

type Parts = Partial<Pick<Subject, "env" | "kv" | "raft" | "stores">> &
  Pick<StoreEngineOptions, "procedures" | "invocations"> &
  Pick<StoreEngineOptions, "limits">;

/** Runs what can run at this moment, then waits for `promise`. */
export async function settled<T>(env: VirtualEnv, promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined); // it is the caller's to handle
  await env.time.settle();
  return promise;
}

/** Opens store 1 with no regions but these. */
export async function openStore(parts: Parts = {}, initialRegions: readonly InitialRegion[] = []) {
  const { env = createVirtualEnv(), kv = createFakeKv(), raft = new FakeRaft(env.scheduler), stores } = parts;
  const options: StoreEngineOptions = {
    env,
    clusterId: 1,
    storeId: 1,
    incarnation: 1,
    bootNonce: Buffer.alloc(16),
    kv,
    logDirectory: "log",
    snapshotDirectory: "snapshots",
    initialRegions,
    procedures: parts.procedures,
    invocations: parts.invocations,
    // What has settled is in the key-value engine, where tests examine it and damage it. Range deletions take the way
    // on which more can go wrong.
    limits: { batchMs: 0, rangeRows: 0, ...parts.limits },
    resolveStore: (storeId) => `store-${storeId}:1`,
    ...(stores && { knownStores: () => stores.map((storeId) => ({ storeId })) }),
    onFatal: assert.ifError,
  };
  return { env, kv, raft, stores, engine: await settled(env, openEngine(options, raft)) };
}

/** Opens the store and has it lead its region. Given an earlier one, it starts again as after a crash. */
export async function open(parts: Parts = {}): Promise<Subject> {
  const voters = [{ peerId: 11, storeId: 1 }];
  const store = await openStore(parts, [{ regionId: REGION, startKey: bytes(""), endKey: bytes(""), voters }]);
  store.raft.setLeader(REGION, true);
  const [region, internal] = [store.engine.region(REGION), store.engine.internal(REGION)];
  assert.ok(region && internal);
  return { ...store, region, internal };
}

/** Closes the store in order, and opens it again. */
export async function restart(subject: Subject): Promise<Subject> {
  await settled(subject.env, subject.engine.close());
  return open(subject);
}

/** Opens a new store with `featureLevel` in effect. */
export async function openAtLevel(featureLevel: number, parts: Parts = {}): Promise<Subject> {
  const subject = await open(parts);
  await settled(subject.env, subject.engine.raiseFeatureLevel(featureLevel));
  return subject;
}

/** Opens the store beside others, which hold what the test puts into `answers`. */
export async function openBeside({
  stores,
  invocations,
  ...others
}: Pick<Parts, "stores" | "invocations"> & Others = {}) {
  const answers = new Map<number, readonly RegionDescriptor[]>();
  const env = createVirtualEnv({ net: storesThatHold(answers, others) });
  return { ...(await open({ env, stores, invocations })), answers };
}

/** Commits that a peer on store 2 has taken the place of this store's. */
export async function leave({ raft, env }: Pick<Subject, "raft" | "env">, regionId = REGION): Promise<void> {
  raft.addOther(regionId);
  raft.removeOwn(regionId);
  await env.time.settle();
}

/** What store 2 sends to a peer of a region over [start, end) that is at epoch (3,5). */
export function message(groupId: number, toPeer: number, start = "", end = ""): UnknownPeerMessage {
  const from = { fromPeer: 1, fromStore: 2, term: 7, epoch: { confVer: 3, version: 5 } };
  return { ...from, groupId, toPeer, startKey: bytes(start), endKey: bytes(end) };
}

/** Such a message comes for a peer that is not here. Gives what the store has of that region then. */
export function tell({ raft, engine }: Subject, ...to: Parameters<typeof message>): RegionHandle | undefined {
  raft.options?.onUnknownPeer?.(message(...to));
  return engine.region(to[0]);
}

/** Saves a region's snapshot and copies it to a store's disk. The result lands it on a peer there. */
export async function sendSnapshot(region: Region, to: Subject): Promise<(peer: Region) => Promise<void>> {
  const saved = await saveSnapshot(region, "sent");
  for (const name of saved.names)
    await replaceFile(to.env.disk, "received", name, await readWholeFile(region.context.env.disk, `sent/${name}`));
  return (peer) => loadSnapshot(peer, { directory: "received" } as SnapshotFiles, saved);
}

/** Runs a command. */
export async function execute({ env, region }: Subject, command: CommandInit): Promise<CommandResult> {
  return settled(env, region.execute(command));
}

export async function put(subject: Subject, key: string, value: string): Promise<CommandResult> {
  return execute(subject, { kind: CommandKind.CMD_PUT, key: bytes(key), value: bytes(value) });
}

/** Reads a value, linearizably. */
export async function get(subject: Subject, key: string): Promise<string | undefined> {
  const result = await settled(subject.env, subject.region.read({ kind: ReadKind.READ_GET, key: bytes(key) }));
  return result.value === null ? undefined : Buffer.from(result.value).toString("latin1");
}

/** The error of `promise`, which must be of this code. */
export async function refused(promise: Promise<unknown>, code: ErrorCode): Promise<RheaError> {
  const error = await rejection(promise);
  assert.equal(error.code, code, error.message);
  return error;
}
