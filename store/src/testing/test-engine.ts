/** An engine with one region on a fake log and key-value engine, and the calls that tests make on it. Tests only. */
import assert from "node:assert/strict";
import { RheaError, type Disk, type ErrorCode } from "@rhea/common";
import { CommandKind, ReadKind, type CommandInit, type CommandResult } from "@rhea/proto";
import type { RegionHandle } from "../engine/api.js";
import { openEngine } from "../engine/open-engine.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import { createFakeKv, type FakeKv } from "./fake-kv.js";
import { FakeRaft } from "./fake-raft.js";
import { createVirtualEnv, type VirtualEnv } from "./virtual-env.js";

/** The region: over the whole keyspace, with peer 11 on store 1. */
export const REGION = 10;
/** Bytes of Latin-1 text. */
export const bytes = (text: string): Buffer => Buffer.from(text, "latin1");

/** A store of one region, and its levers. */
export interface Subject {
  env: VirtualEnv;
  kv: FakeKv;
  raft: FakeRaft;
  engine: StoreEngineCore;
  region: RegionHandle;
}

/** Runs what can run at this moment, then waits for `promise`. */
export async function settled<T>(env: VirtualEnv, promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined); // it is the caller's to handle
  await env.time.settle();
  return promise;
}

/** Opens the store; given the parts of an earlier one, again. `others`: further stores that it knows. */
export async function open(
  kv: FakeKv = createFakeKv({}),
  env = createVirtualEnv(),
  raft = new FakeRaft(env.scheduler),
  others?: readonly number[],
): Promise<Subject> {
  const engine = await settled(
    env,
    openEngine(
      {
        env,
        clusterId: 1,
        storeId: 1,
        incarnation: 1,
        bootNonce: Buffer.alloc(16),
        kv,
        logDirectory: "log",
        snapshotDirectory: "snapshots",
        initialRegions: [
          { regionId: REGION, startKey: bytes(""), endKey: bytes(""), voters: [{ peerId: 11, storeId: 1 }] },
        ],
        resolveStore: (storeId) => `store-${storeId}:1`,
        ...(others === undefined ? {} : { storeBook: () => others.map((storeId) => ({ storeId })) }),
        onFatal: (error) => {
          throw error;
        },
      },
      raft,
    ),
  );
  raft.setLeader(REGION, true);
  const region = engine.region(REGION);
  assert.ok(region);
  return { env, kv, raft, engine, region };
}

/** Opens a new store with `featureLevel` in force. `internal`: its region from within. */
export async function openAtLevel(featureLevel: number, disk?: Disk) {
  const subject = await open(createFakeKv({}), createVirtualEnv(disk));
  await settled(subject.env, subject.engine.raiseFeatureLevel(featureLevel));
  return { ...subject, internal: subject.engine.internal(REGION) ?? assert.fail("the region is not there") };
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
  try {
    await promise;
  } catch (error) {
    assert.ok(error instanceof RheaError);
    assert.equal(error.code, code, error.message);
    return error;
  }
  return assert.fail(`expected ${code}`);
}
