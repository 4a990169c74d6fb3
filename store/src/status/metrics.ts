/** Prometheus metrics of a store: `rhea_store_*`, base units, bounded labels. Values are taken from the engine when they are asked for. */
import { Counter, Gauge, Registry } from "prom-client";
import type { Clock, Disk } from "@rhea/common";
import type { Durations } from "../engine/durations.js";
import { READ_NAMES, WRITE_NAMES } from "../engine/operation-names.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import { BUSY_REASONS } from "../engine/summaries.js";
import type { RunningStore } from "../process/start-store.js";
import type { Region } from "../region/region.js";
import { histogramText } from "./histogram-text.js";

/** What only the process knows. */
export interface ProcessFigures {
  /** Calls refused as unauthorized, by method. */
  readonly refusals: ReadonlyMap<string, number>;
  readonly loopLag: Durations;
  readonly cpuSeconds: () => number;
  readonly residentBytes: () => number;
}

/** Makes the function that writes one store's metrics as text. `startedMs`: when its process began, on `clock`. */
export function createStoreMetrics(
  { engine, dataDirectory, usedSize }: Pick<RunningStore, "engine" | "dataDirectory" | "usedSize">,
  { clock, disk }: { readonly clock: Clock; readonly disk: Disk },
  startedMs: number,
  { refusals, loopLag, cpuSeconds, residentBytes }: ProcessFigures,
): () => Promise<string> {
  const registry = new Registry();
  const dataSpace = () => disk.space(dataDirectory);
  const gauge = declareIn(registry, Gauge);
  const counter = declareIn(registry, Counter);
  const host = () => engine.host.stats();
  gauge("regions", "Peers on this store by state", () => peersByState(engine), "state");
  counter("errors_total", "Operations answered with an error, by code", () => engine.counters.errors, "code");
  counter("refused_calls_total", "Calls refused as unauthorized, by method", () => refusals, "method");
  gauge("uptime_seconds", "Time since the start", () => (clock.monotonicMs() - startedMs) / 1_000);
  gauge("feature_level", "Feature level in force, as this store knows it", () => engine.featureLevel);
  counter("cpu_seconds_total", "CPU time of the process, user and system", cpuSeconds);
  gauge("resident_memory_bytes", "Resident memory of the process", residentBytes);
  gauge("busy", "1 while writes are refused or stand still, by reason", () => busyByReason(engine), "reason");
  gauge("leaders", "Regions led by this store", () => host().leaders);
  gauge("leaderless_regions", "Live peers here that know of no leader", () =>
    sumOver(engine, ({ state, hasLeft, leaderId }) => +(state === "live" && !hasLeft && leaderId === 0)),
  );
  counter("elections_won_total", "Times that a peer here began to lead", () => engine.counters.electionsWon);
  gauge("proposal_bytes", "Bytes of writes that were taken in and are not applied yet", () =>
    sumOver(engine, ({ proposals }) => proposals.unappliedBytes),
  );
  gauge("quiet_groups", "Idle raft groups, which neither tick nor send heartbeats", () => host().quietGroups);
  gauge("waiting_regions", "Regions held back until this disk is known not to be stale", () => host().waitingGroups);
  gauge("disk_stalled", "1 while log writes are stalled and leadership is given up", () => +host().isDiskStalled);
  gauge("raft_queued_bytes", "Bytes of raft messages queued for other stores", () =>
    host().links.reduce((sum, { queuedBytes }) => sum + queuedBytes, 0),
  );
  gauge("raft_links_failing", "Unreachable stores", () => host().links.filter(({ failures }) => failures > 0).length);
  gauge("client_streams", "Open client streams", () => engine.counters.clientStreams);
  declareKeyspaces(registry, engine);
  const { comparisons } = engine;
  counter("comparisons_total", "Completed replica comparisons of regions led here", () => comparisons.counts.compared);
  counter("odd_replicas_total", "Replicas found to differ or to be damaged", () => comparisons.counts.odd);
  gauge("disputed_regions", "Regions led here where no quorum of replicas agrees", () => comparisons.disputes().length);
  gauge(
    "merging_regions",
    "Peers that take part in a merge",
    () => [...engine.internals()].filter(({ bond }) => bond).length,
  );
  counter("merges_total", "Merges that ended here, by outcome", () => mergesByOutcome(engine), "outcome");
  gauge("overlay_bytes", "Bytes applied and not yet durable in the key-value engine", () => engine.overlayBytes);
  gauge("session_bytes", "Bytes of client sessions, which deduplicate retried writes", () => engine.sessionBytes);
  gauge("changelog_bytes", "Bytes of changes that are kept for watches", () => engine.changeLogs.bytes);
  gauge("watches_waiting", "Watches that wait for a change, counted once for each region", () =>
    sumOver(engine, ({ watchWaits }) => watchWaits.count),
  );
  gauge("pending_clears", "Ranges of former regions that are still to be cleared", () => engine.pendingClears);
  gauge("kept_ranges", "Removed replicas whose data is still kept", () => engine.kept.list().length);
  gauge("kept_bytes", "Approximate bytes kept from removed replicas", () => engine.kept.bytes);
  gauge("data_free_bytes", "Bytes free on the data volume", async () => (await dataSpace()).freeBytes);
  gauge("data_capacity_bytes", "Size of the data volume", async () => (await dataSpace()).totalBytes);
  gauge("used_bytes", "Bytes of the files of data and log", usedSize);
  gauge("log_bytes", "Bytes of the write-ahead log's files", () => engine.logStats().fileBytes);
  gauge("log_live_bytes", "Bytes of the write-ahead log that are still needed", () => engine.logStats().liveBytes);
  gauge("snapshots_sending", "Snapshots being sent", () => host().sendingSnapshots);
  gauge("snapshots_receiving", "Snapshots being received", () => host().receivingSnapshots);
  gauge("snapshots_applying", "Snapshots being loaded into the engine", () => host().applyingSnapshots);
  counter("snapshots_total", "Snapshots by what became of them", () => snapshotsByEvent(engine), "event");
  declareWork(registry, engine);
  return async () => (await registry.metrics()) + histograms(engine, loopLag);
}

function declareKeyspaces(registry: Registry, engine: StoreEngineCore): void {
  const gauge = declareIn(registry, Gauge);
  const keyspaces = () => [...engine.keyspaces.all.hosted()];
  gauge("keyspaces", "Keyspaces with a replica here", () => keyspaces().length);
  gauge("keyspace_bytes", "What they count against their quotas", () =>
    keyspaces().reduce((sum, { bytes = 0 }) => sum + bytes, 0),
  );
  gauge(
    "keyspaces_out_of_space",
    "Those that refuse writes for their quota",
    () => keyspaces().filter((one) => one.isOutOfSpace).length,
  );
}

/** How much the store has done. */
function declareWork(registry: Registry, engine: StoreEngineCore): void {
  const counter = declareIn(registry, Counter);
  const host = () => engine.host.stats();
  counter("turns_total", "Turns of the raft host", () => host().turns);
  counter("raft_messages_sent_total", "Raft messages sent", () => host().messagesSent);
  counter("raft_messages_received_total", "Raft messages received", () => host().messagesReceived);
  counter("read_index_rounds_total", "ReadIndex rounds", () => host().readIndexRounds);
  counter("entries_applied_total", "Raft entries applied, over all regions", () => engine.counters.entriesApplied);
  counter("commands_applied_total", "Commands applied, over all regions", () => engine.counters.commandsApplied);
  counter("reads_total", "Reads answered to clients", () => engine.counters.readsServed);
  counter("engine_batches_total", "Batches written to the key-value engine", () => engine.overlayCounts.batches);
  counter("engine_behind_turns_total", "Turns that ended with a full overlay", () => engine.overlayCounts.fullTurns);
  counter("keys_read_total", "Keys that reads have looked at", () => engine.totals().keysRead);
  counter("keys_written_total", "Keys written or deleted, by all replicas here", () => engine.totals().keysWritten);
  counter("read_bytes_total", "Bytes of the keys and values that reads have found", () => engine.totals().bytesRead);
  counter("written_bytes_total", "Bytes of the rows that were written", () => engine.totals().bytesWritten);
}

function histograms({ counters }: StoreEngineCore, loopLag: Durations): string {
  const ofType = (type: string, names: ReadonlyMap<number, string>, byKind: ReadonlyMap<number, Durations>) =>
    [...byKind].map(([kind, times]) => [[`type="${type}"`, `operation="${names.get(kind) ?? ""}"`], times] as const);
  return [
    histogramText("rhea_store_request_seconds", "Time from the arrival of an operation to its answer", [
      ...ofType("write", WRITE_NAMES, counters.writeTimes),
      ...ofType("read", READ_NAMES, counters.readTimes),
    ]),
    histogramText("rhea_store_log_sync_seconds", "Time of an fsync of the log", [[[], counters.logSyncTimes]]),
    histogramText("rhea_store_event_loop_lag_seconds", "How late the event loop gets to a timer", [[[], loopLag]]),
  ].join("");
}

function sumOver(engine: StoreEngineCore, figure: (region: Region) => number): number {
  let sum = 0;
  for (const region of engine.internals()) sum += figure(region);
  return sum;
}

function busyByReason(engine: StoreEngineCore): Reading {
  const reasons = engine.busyReasons();
  return BUSY_REASONS.map((reason) => [reason, +reasons.includes(reason)]);
}

function snapshotsByEvent({ host, counters }: StoreEngineCore): Reading {
  const { snapshotsSent: sent, snapshotsFailed: failed, snapshotsReceived: received } = host.stats();
  return Object.entries({ sent, failed, received, applied: counters.snapshotsApplied });
}

/** `collected`: a replica of a region that was merged away without it. */
function mergesByOutcome({ merges: { counts, leftovers } }: StoreEngineCore): Map<string, number> {
  return new Map(
    Object.entries({ merged: counts.merged, taken_back: counts.takenBack, collected: leftovers.collected }),
  );
}

function peersByState(engine: StoreEngineCore): Reading {
  const states = { live: 0, awaiting: 0, error: 0 };
  for (const region of engine.internals()) {
    if (region.fault !== undefined) states.error++;
    else if (region.state === "live" || region.state === "awaiting") states[region.state]++;
  }
  return Object.entries(states);
}

/** A figure; of a metric with a label, one for each of its values. */
type Reading = number | Iterable<readonly [string, number]>;

/** Makes the function that declares metrics of one kind. `read` is called at each scrape. */
function declareIn(registry: Registry, Kind: typeof Counter | typeof Gauge) {
  return (name: string, help: string, read: () => Reading | Promise<Reading>, label = ""): void => {
    const collect = async (): Promise<void> => {
      const reading = await read();
      metric.reset();
      if (typeof reading === "number") metric.inc(reading);
      else for (const [value, count] of reading) metric.inc({ [label]: value }, count);
    };
    const labelNames = label === "" ? [] : [label];
    const metric = new Kind({ name: `rhea_store_${name}`, help, labelNames, registers: [registry], collect });
  };
}
