/**
 * Reads a stopped store's data for `rheactl offline`. It opens a scratch copy of the engine, so the store's directory
 * is never modified.
 */
import { copyFileSync, existsSync, readdirSync, symlinkSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { RheaError } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import type { Row } from "@rhea/etcd";
import { loadRegions } from "../peers/load-regions.js";
import type { RegionDescriptor } from "../format/descriptor.js";
import { loadRetained, loadRunningTime } from "../retention/retained-record.js";
import { rowsInEngine, rowsInFiles, type RetainedRow } from "../retention/retained-rows.js";
import { keyspaceRowsInEngine, keyspaceRowsInFiles } from "../retention/keyspace-rows.js";
import type { KvEngine } from "../kv/engine.js";
import { openMemoryKv } from "../kv/memory-engine.js";
import { checkData, type DataCheck } from "../inspect/check-data.js";
import { Findings, reasonOf } from "../inspect/findings.js";
import { readRegions, type LoggedGroup } from "../inspect/stopped-regions.js";
import { openBatchMarkers } from "../overlay/batch-markers.js";
import { FilteredKv } from "../tombstones/filtered-kv.js";
import { openLevelKv } from "./leveldb-engine.js";
import { salvageTables } from "./scrub/salvage.js";
import { lockStoppedStore } from "./stopped-store.js";

/** One replica's data in a stopped store. */
export interface StoppedReplica {
  /**
   * `region`: a current replica. `kept`: a removed replica's retained data, whose `id` is the one in `rheactl kept`.
   */
  readonly kind: "region" | "kept";
  readonly id: number;
  readonly peerId: number;
  readonly descriptor: RegionDescriptor;
  readonly appliedIndex: number;
  /** As of the applied entry. `timestamp` is region time. */
  readonly counters: { readonly revision: number; readonly sequenceFloor: number; readonly timestamp: number };
  /** The approximate size. */
  readonly bytes: number;
  /** False where the engine has lost a batch, which may have held rows of this replica. */
  readonly isWhole: boolean;
  /** Describes damaged files of the engine. Any row may then be missing or outdated. */
  readonly damage: readonly string[];
  /** Keys locked by unfinished transactions, whose writes `rows` lacks. Not counted for retained data. */
  readonly intentCount?: number;
  readonly rows: () => AsyncGenerator<RetainedRow[]>;
  /** The rows of the etcd keyspace that has this range, if any. */
  readonly keyspaceRows: () => AsyncGenerator<Row>;
}

/**
 * Runs something on the replicas of the store in `storeDirectory`, with its lock held.
 * @throws RheaError LOCKED while a store process runs on it; NOT_FOUND where no store's data are; CORRUPTION where they
 *   cannot be read.
 */
export function withStoppedData<T>(
  storeDirectory: string,
  run: (replicas: readonly StoppedReplica[]) => Promise<T>,
): Promise<T> {
  return withStoppedEngine(storeDirectory, async (kv, damage) =>
    run(await listReplicas(await FilteredKv.open(kv), `${storeDirectory}/data/kept`, damage)),
  );
}

/** Reads the groups of the store's log, while the store's lock is held; undefined: the log is unavailable. */
export type ReadGroups = () => Promise<readonly LoggedGroup[] | undefined>;

/**
 * Checks all data of a stopped store. An engine that does not open is a finding.
 * @throws RheaError LOCKED, NOT_FOUND; VERSION_UNSUPPORTED where a newer build has written them.
 */
export async function checkStoppedData(storeDirectory: string, readGroups: ReadGroups): Promise<DataCheck> {
  const retainedDirectory = `${storeDirectory}/data/kept`;
  const findings = new Findings();
  try {
    return await withStoppedEngine(storeDirectory, async (kv, damage) => {
      for (const what of damage) findings.add({ kind: "store" }, what);
      const check = await checkData({ kv, disk: nodeDisk, retainedDirectory, groups: await readGroups() });
      return { ...check, findings: [...findings.list(), ...check.findings] };
    });
  } catch (error) {
    if (RheaError.from(error).code !== "CORRUPTION") throw error;
    findings.add({ kind: "store" }, `its engine does not open (${reasonOf(error)})`);
    return { checked: { regions: 0, kept: 0, rows: 0, chunks: 0 }, findings: findings.list() };
  }
}

/**
 * Lists the regions of a stopped store, also those whose records are damaged. `findings` has what is wrong with records
 * and log; no row is read.
 * @throws RheaError LOCKED, NOT_FOUND; CORRUPTION where the engine does not open.
 */
export function listStoppedRegions(storeDirectory: string, readGroups: ReadGroups) {
  const findings = new Findings();
  return withStoppedEngine(storeDirectory, async (kv) => ({
    regions: await readRegions(kv, await readGroups(), findings),
    findings: findings.list(),
  }));
}

/**
 * Whether a stopped store retains data for longer than `keepMs`. An engine that cannot be read counts as one that does.
 */
export function hasPinnedData(storeDirectory: string, keepMs: number): Promise<boolean> {
  return withStoppedEngine(storeDirectory, async (kv) => {
    const endMs = loadRunningTime(kv).runningMs + keepMs;
    return (await loadRetained(kv)).some(({ record: { dueMs } }) => dueMs === null || dueMs > endMs);
  }).catch(() => true);
}

async function withStoppedEngine<T>(
  storeDirectory: string,
  run: (kv: KvEngine, damage: readonly string[]) => Promise<T>,
): Promise<T> {
  const lock = await lockStoppedStore(storeDirectory);
  const scratch = await mkdtemp(join(tmpdir(), "rhea-offline-"));
  let kv: KvEngine | undefined;
  try {
    const copy = await openCopy(storeDirectory, scratch);
    kv = copy.kv;
    return await run(kv, copy.damage);
  } finally {
    await kv?.close();
    await rm(scratch, { recursive: true, force: true });
    await lock?.release();
  }
}

async function openCopy(storeDirectory: string, scratch: string): Promise<{ kv: KvEngine; damage: string[] }> {
  for (const engine of ["leveldb", "memory"]) {
    const directory = resolve(storeDirectory, "data", engine);
    if (!existsSync(directory)) continue;
    for (const entry of readdirSync(directory, { withFileTypes: true })) {
      const { name } = entry;
      // Table files are immutable, so symlinks are enough. If LevelDB deletes a table, it removes only the link.
      if (/\.(ldb|sst)$/.test(name)) symlinkSync(join(directory, name), join(scratch, name));
      else if (!/^(LOCK|LOG.*)$/.test(name) && !entry.isDirectory())
        copyFileSync(join(directory, name), join(scratch, name));
    }
    const damage = salvageTables(scratch);
    const opening =
      engine === "memory" ? openMemoryKv({ disk: nodeDisk, directory: scratch }) : openLevelKv({ directory: scratch });
    const kv = await opening.catch((cause: unknown) => {
      // Name the real directory in the error, because the scratch copy is about to be deleted.
      const { code, message } = RheaError.from(cause);
      throw new RheaError(code, message.replaceAll(scratch, directory), { cause });
    });
    return { kv, damage };
  }
  throw new RheaError(
    "NOT_FOUND",
    `${storeDirectory}: no store data found: give a store's dataDir, such as .rhea/stores/NAME`,
  );
}

function countersOf(applied: { revision: number; sequenceFloor?: number | undefined; timestamp: number }) {
  const { revision, sequenceFloor = 0, timestamp } = applied;
  return { revision, sequenceFloor, timestamp };
}

async function listReplicas(
  kv: KvEngine,
  retainedDirectory: string,
  damage: readonly string[],
): Promise<StoppedReplica[]> {
  const rowsHere = (descriptor: RegionDescriptor, timestamp: number) => () =>
    rowsInEngine(kv.snapshot(), descriptor, timestamp);
  // A damaged marker must not keep anybody from saving what is left.
  const isWhole = await openBatchMarkers(kv).then(
    ({ check }) => check.kind === "whole",
    () => false,
  );
  const regions = (await loadRegions(kv))
    .filter(({ record }) => !record.awaitingSnapshot)
    .map(({ record: { descriptor, peerId }, applied, intents }): StoppedReplica => ({
      kind: "region",
      id: descriptor.regionId,
      peerId,
      descriptor,
      isWhole,
      damage,
      intentCount: intents?.holders.size ?? 0,
      appliedIndex: applied.index,
      counters: countersOf(applied),
      bytes: applied.approximateSize,
      rows: rowsHere(descriptor, applied.timestamp),
      keyspaceRows: () => keyspaceRowsInEngine(kv.snapshot(), descriptor),
    }));
  const retained = (await loadRetained(kv)).map(
    ({ id, record: { descriptor, peerId, applied, place } }): StoppedReplica => ({
      kind: "kept",
      id,
      peerId,
      descriptor,
      appliedIndex: applied.index,
      counters: countersOf(applied),
      bytes: applied.approximateSize,
      isWhole: isWhole || place !== "engine",
      damage: place === "engine" ? damage : [],
      rows:
        place === "engine"
          ? rowsHere(descriptor, applied.timestamp)
          : () => rowsInFiles(nodeDisk, `${retainedDirectory}/${id}`),
      keyspaceRows: () =>
        place === "engine"
          ? keyspaceRowsInEngine(kv.snapshot(), descriptor)
          : keyspaceRowsInFiles(nodeDisk, `${retainedDirectory}/${id}`, descriptor),
    }),
  );
  return [...regions, ...retained];
}
