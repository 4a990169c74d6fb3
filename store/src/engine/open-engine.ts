/**
 * Opens a store engine, after a clean stop or a crash. The order matters:
 *
 * 1. Range tombstones are loaded first, so that no later step sees the rows that they hide.
 * 2. The feature level, batch markers and regions are read before the overlay exists, and so before its first write.
 *    The markers show whether the key-value engine has lost write batches.
 * 3. The raft log is opened, and refused if a later incarnation wrote it than the data.
 * 4. Interrupted merges are finished, and then the regions are reconciled with the log (`planStartup`).
 * 5. The evidence of lost batches is dropped only once the affected peers are durably marked corrupt, so a crash during
 *    recovery cannot hide the loss.
 * 6. The raft host starts last, once the disk is durably at `MIN_LEVEL` or above.
 *
 * `onFatal` is called at most once, whichever part fails.
 */
import type { RheaError } from "@rhea/common";
import { fromLatin1, yieldBeforeLongStep, lostStore } from "@rhea/common";
import { MIN_LEVEL, rulesAt, FEATURE_LEVEL } from "@rhea/proto";
import { IncarnationRegistry, createRaftHost, openLog, type LogOptions, type RaftLog } from "@rhea/raft";
import { FirstLevel } from "../base/first-level.js";
import { finishMerges } from "../merge/merges.js";
import { KeySample } from "../overlay/key-sample.js";
import { Overlay } from "../overlay/overlay.js";
import { openBatchMarkers } from "../overlay/batch-markers.js";
import type { StoreEngine, StoreEngineOptions, StoreLimits } from "../base/api.js";
import { EngineCounters } from "../base/counters.js";
import { ActiveFeatureLevel, readFeatureLevel } from "../base/feature-level.js";
import { nextTurn } from "../base/time-slices.js";
import { FilteredKv } from "../tombstones/filtered-kv.js";
import { loadRegions } from "../peers/load-regions.js";
import { planStartup } from "../peers/startup-plan.js";
import { requireUpgradeComparisons } from "../verify/upgrade-comparisons.js";
import { StoreEngineCore } from "./store-engine.js";
import { FlushQueue } from "../base/flush-queue.js";

const DEFAULT_LIMITS: StoreLimits = {
  overlayBytes: 64 << 20,
  batchMs: 500,
  batchWrites: 2_560,
  reserveBytes: 256 << 20,
  keepMs: 600_000,
  sessionMs: 600_000,
  changelogMs: 3_600_000,
  changelogBytes: 256 << 20,
  rangeRows: 512,
  watchedRangeRows: 100_000,
  savedIndexBytes: 16 << 20,
  scanRows: 10_000,
  scanBytes: 1 << 20,
  entryBytes: 1 << 20,
};

/** Replicas get the same writes. If they flush after different counts, a commit need not wait for the busy one. */
function batchLimitsOf({ batchMs, batchWrites }: StoreLimits, storeId: number) {
  return { batchMs, batchWrites: batchWrites * (1 - (storeId % 7) / 32) };
}

/** Where log and host come from: `@rhea/raft`, or a test's. */
export interface RaftConstructors {
  readonly openLog: (options: LogOptions) => Promise<RaftLog>;
  readonly createRaftHost: typeof createRaftHost;
}

/**
 * Opens the engine and starts its groups; the services answer once the owner listens. Throws CORRUPTION when the store
 * as a whole cannot be trusted, DISK_LOST when log and data do not belong together; regions that alone cannot be
 * trusted are listed by {@link StoreEngine.faults}.
 */
export const openStoreEngine = (options: StoreEngineOptions): Promise<StoreEngine> => openEngine(options);

/** Like {@link openStoreEngine}, but exposes the engine's internals to this package. */
export async function openEngine(
  given: StoreEngineOptions,
  raft: RaftConstructors = { openLog, createRaftHost },
): Promise<StoreEngineCore> {
  const { env } = given;
  const kv = await FilteredKv.open(given.kv, () => nextTurn(env.scheduler));
  const options = { ...given, kv };
  let isFailed = false;
  const fatal = (error: RheaError): void => {
    if (isFailed) return;
    isFailed = true;
    options.onFatal(error);
  };
  const limits: StoreLimits = { ...DEFAULT_LIMITS, ...options.limits };
  const storedLevel = readFeatureLevel(kv);
  const { markers, check } = await openBatchMarkers(kv);
  const stored = await loadRegions(kv);
  const counters = new EngineCounters();
  const { log, durableFrame, staleDiskCheck } = await openOwnLog(options, raft, counters, fatal);
  const overlay = new Overlay({
    kv,
    markers,
    maxBytes: limits.overlayBytes,
    ...batchLimitsOf(limits, options.storeId),
    scheduler: env.scheduler,
    pause: () => yieldBeforeLongStep(env.scheduler),
    whenLogDurable: () => log.whenDurable?.(),
    startWriteTimer: () => counters.engineWriteTimes.startTimer(env.clock),
    onFailed: fatal,
  });
  const replies = new FlushQueue(env.scheduler);
  const { level, firstLevel } = openLevels(options, overlay, storedLevel, stored.length > 0);
  const parts = { options, limits, log, durableFrame, overlay, level, counters, replies, fatal };
  const engine = new StoreEngineCore({ ...parts, sample: new KeySample(overlay) });
  const host = raft.createRaftHost({
    clusterId: options.clusterId,
    storeId: options.storeId,
    incarnation: options.incarnation,
    bootNonce: options.bootNonce,
    featureLevel: FEATURE_LEVEL,
    firstLevel,
    staleDiskCheck: staleDiskCheck && { ...staleDiskCheck, isCopyUnresolved: () => engine.isCopyUnresolved },
    log,
    ...env,
    snapshotDirectory: options.snapshotDirectory,
    limits: options.raft,
    sharesBuffers: true,
    resolveStore: (storeId) => options.resolveStore(storeId),
    storeName: (storeId) => options.storeName?.(storeId),
    onTurnApplied: () => {
      replies.runWithContinuations();
      overlay.scheduleFlush();
    },
    onUnknownPeer: (message) => engine.lifecycle.onUnknownPeer(message),
    onNewerPeer: (message) => engine.lifecycle.onNewerPeer(message),
    describeGroup: (groupId) => describeGroup(engine, groupId),
    onFatal: fatal,
    observer: options.observer,
  });
  await closingOnError(engine, async () => {
    await finishMerges(kv, log);
    await engine.recover(host, planStartup(stored, log.groups(), check));
    markers.settle(check); // the affected peers are now durably marked corrupt
    if (storedLevel < MIN_LEVEL) await overlay.flush();
  });
  host.start();
  return engine;
}

/** A store that meets a damaged block while it recovers starts over in this process, so nothing may stay open. */
async function closingOnError(engine: StoreEngineCore, recover: () => Promise<void>): Promise<void> {
  try {
    await recover();
  } catch (error) {
    await Promise.allSettled([engine.close()]); // its flush fails for the same cause
    throw error;
  }
}

/** Queues the migrations that the disk's level needs, and after them the raise to `MIN_LEVEL`. */
function openLevels(options: StoreEngineOptions, overlay: Overlay, storedLevel: number, hasRegions: boolean) {
  const { storeId, firstVoters, compareIntervalMs } = options;
  if (compareIntervalMs !== undefined && hasRegions && !rulesAt(storedLevel).hasComparedReplicas)
    requireUpgradeComparisons(overlay);
  const level = new ActiveFeatureLevel(storedLevel, overlay);
  const isNew = storedLevel === 0 && !hasRegions;
  return { level, firstLevel: firstVoters && new FirstLevel({ storeId, firstVoters, isNew, overlay, active: level }) };
}

function describeGroup(engine: StoreEngineCore, groupId: number) {
  const region = engine.internal(groupId);
  if (region === undefined) return undefined;
  const { epoch, start, end } = region.descriptor;
  return { epoch, startKey: fromLatin1(start), endKey: fromLatin1(end) };
}

/** Opens the raft log, verifies that it matches the data directory, and sets up the stale-disk check. */
async function openOwnLog(
  options: StoreEngineOptions,
  raft: RaftConstructors,
  counters: EngineCounters,
  onFailed: (error: RheaError) => void,
) {
  const { env, incarnation, onRecovering } = options;
  const place = { disk: env.disk, directory: options.logDirectory, onFailed };
  const { staleDiskCheck: authority, noteTakingPart, isPdAway } = options;
  const checkBasis =
    authority === undefined ? undefined : { authority, isPdAway, lives: await IncarnationRegistry.open(place) };
  const onSynced = (ms: number): void => counters.logSyncTimes.add(ms);
  const { clock, logger } = env;
  const log = await raft.openLog({ ...place, clock, logger, incarnation, onRecovering, onSynced });
  const { newestLogIncarnation } = options;
  if (newestLogIncarnation !== undefined && log.newestIncarnation > newestLogIncarnation) {
    await log.close();
    throw lostStore(
      "DISK_LOST",
      `${options.logDirectory}: the log was written by incarnation ${log.newestIncarnation}, but the data only by ${newestLogIncarnation}: ` +
        "one of them is stale",
    );
  }
  // Frames written before this process joins a group must not make a stale disk look current, so they are never
  // reported.
  let foundFrame = await options.noteFoundFrame?.(log.durableFrame?.() ?? 0).catch(async (error: unknown) => {
    await log.close();
    throw error;
  });
  const durableFrame = (): number | undefined => foundFrame ?? log.durableFrame?.();
  const recordParticipation = async (isPartly: boolean): Promise<void> => {
    await noteTakingPart?.(isPartly);
    foundFrame = undefined;
  };
  const staleDiskCheck = checkBasis && {
    ...checkBasis,
    durableFrame,
    ...(noteTakingPart && { noteTakingPart: recordParticipation }),
  };
  return { log, durableFrame, staleDiskCheck };
}
