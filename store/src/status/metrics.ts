/** Prometheus metrics of a store: `rhea_store_*`, base units, bounded labels. Values are taken from the engine when they are asked for. */
import { Counter, Gauge, Registry } from "prom-client";
import type { Clock } from "@rhea/common";
import type { StoreEngineCore } from "../engine/store-engine.js";

/** Makes the registry of one store. `startedMs`: when its process began, on `clock`. */
export function createStoreMetrics(
  engine: StoreEngineCore,
  clock: Clock,
  startedMs: number,
  refusals: ReadonlyMap<string, number>,
  dataSpace: () => Promise<{ freeBytes: number }>,
): Registry {
  const registry = new Registry();
  const gauge = declareIn(registry, Gauge);
  const counter = declareIn(registry, Counter);
  const host = () => engine.host.stats();
  gauge("regions", "Peers on this store by state", () => peersByState(engine), "state");
  counter("errors_total", "Operations answered with an error, by code", () => engine.counters.errors, "code");
  counter("refused_calls_total", "Calls refused as unauthorized, by method", () => refusals, "method");
  gauge("uptime_seconds", "Time since the start", () => (clock.monotonicMs() - startedMs) / 1_000);
  gauge("feature_level", "Feature level in force, as this store knows it", () => engine.featureLevel);
  gauge("leaders", "Regions led by this store", () => host().leaders);
  gauge("quiet_groups", "Idle raft groups, which neither tick nor send heartbeats", () => host().quietGroups);
  gauge("waiting_regions", "Regions held back until this disk is known not to be stale", () => host().waitingGroups);
  gauge("disk_stalled", "1 while log writes are stalled and leadership is given up", () => +host().isDiskStalled);
  gauge("raft_queued_bytes", "Bytes of raft messages queued for other stores", () =>
    host().links.reduce((sum, { queuedBytes }) => sum + queuedBytes, 0),
  );
  gauge("raft_links_failing", "Unreachable stores", () => host().links.filter(({ failures }) => failures > 0).length);
  gauge("client_streams", "Open client streams", () => engine.counters.clientStreams);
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
    [...engine.internals()].reduce((sum, { watchWaits }) => sum + watchWaits.count, 0),
  );
  gauge("pending_clears", "Ranges of former regions that are still to be cleared", () => engine.pendingClears);
  gauge("kept_ranges", "Removed replicas whose data is still kept", () => engine.kept.list().length);
  gauge("kept_bytes", "Approximate bytes kept from removed replicas", () => engine.kept.bytes);
  gauge("data_free_bytes", "Bytes free on the data volume", async () => (await dataSpace()).freeBytes);
  gauge("log_bytes", "Bytes of the write-ahead log's files", () => engine.logStats().fileBytes);
  gauge("log_live_bytes", "Bytes of the write-ahead log that are still needed", () => engine.logStats().liveBytes);
  gauge("snapshots_sending", "Snapshots being sent", () => host().sendingSnapshots);
  gauge("snapshots_receiving", "Snapshots being received", () => host().receivingSnapshots);
  counter("log_syncs_total", "Log fsyncs", () => engine.logStats().syncs);
  counter("log_sync_seconds_total", "Time spent in log fsyncs", () => engine.logStats().syncSeconds);
  counter("turns_total", "Turns of the raft host", () => host().turns);
  counter("raft_messages_sent_total", "Raft messages sent", () => host().messagesSent);
  counter("raft_messages_received_total", "Raft messages received", () => host().messagesReceived);
  counter("read_index_rounds_total", "ReadIndex rounds", () => host().readIndexRounds);
  counter("entries_applied_total", "Raft entries applied, over all regions", () => engine.counters.entriesApplied);
  counter("commands_applied_total", "Commands applied, over all regions", () => engine.counters.commandsApplied);
  counter("reads_total", "Reads answered to clients", () => engine.counters.readsServed);
  counter("engine_batches_total", "Batches written to the key-value engine", () => engine.overlayBatches);
  return registry;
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
