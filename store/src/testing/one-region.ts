/** A store engine with one region over the whole keyspace, on a virtual environment. Tests only. */
import { fromLatin1, type Disk } from "@rhea/common";
import { openEngineWith } from "../engine/open-engine-with.js";
import { createFakeKv } from "./fake-kv.js";
import { createFakeRaft } from "./fake-raft.js";
import { createVirtualEnv, type VirtualEnv } from "./virtual-env.js";

export const ONLY_REGION = 10;

/** Runs turns until a promise has ended, and gives its outcome. */
export async function settled<T>(env: VirtualEnv, promise: Promise<T>): Promise<T> {
  const state = { isDone: false };
  const done = (): boolean => (state.isDone = true);
  promise.then(done, done);
  for (let i = 0; i < 50 && !state.isDone; i++) await env.settle();
  return promise;
}

/** Opens store 1, whose peer 11 leads. `featureLevel`: what is in force. `disk`: default none. */
export async function openOneRegion(featureLevel: number, disk?: Disk) {
  const env = createVirtualEnv(disk);
  const kv = createFakeKv({});
  const raft = createFakeRaft(env.scheduler);
  const everything = { startKey: fromLatin1(""), endKey: fromLatin1("") };
  const opening = openEngineWith(
    {
      env,
      kv,
      clusterId: 1,
      storeId: 1,
      incarnation: 1,
      bootNonce: Buffer.alloc(16),
      logDirectory: "log",
      snapshotDirectory: "snapshots",
      initialRegions: [{ regionId: ONLY_REGION, ...everything, voters: [{ peerId: 11, storeId: 1 }] }],
      resolveStore: () => undefined,
      onFatal: (error) => {
        throw error;
      },
    },
    raft,
  );
  const engine = await settled(env, opening);
  await settled(env, engine.raiseFeatureLevel(featureLevel));
  raft.setLeader(ONLY_REGION, true);
  const region = engine.region(ONLY_REGION);
  const internal = engine.internal(ONLY_REGION);
  if (region === undefined || internal === undefined) throw new Error("the region is not there");
  return { env, kv, raft, engine, region, internal };
}
