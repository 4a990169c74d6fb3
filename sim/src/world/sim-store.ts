/** One store of a world: the real store process, registration and PD client included, on a virtual disk, network and clock. */
import { loadConfig } from "@rhea/common";
import type { HostLimits } from "@rhea/raft";
import { openMemoryKv, startStore, STORE_CONFIG, type RunningStore } from "@rhea/store";
import { createSimProcess, type ProcessSetting, type SimProcess } from "./sim-process.js";
import type { ConsensusChecker } from "./consensus-checker.js";
import { checkEntryRanges } from "./entry-ranges.js";

/** What all stores of a world share. */
export interface StoreSetting extends ProcessSetting {
  readonly safety: ConsensusChecker;
  /** Addresses of PD's members. */
  readonly pd: readonly string[];
  /** Raft's times and limits in this world. */
  readonly raft: Pick<HostLimits, "tickMs" | "electionTicks" | "heartbeatTicks" | "maxMessageBytes">;
  /** Ms in which stores compare the replicas of every region; 0: never. */
  readonly compareMs: number;
  /** A peer of this store begins to lead. */
  onLeader(store: SimStore, groupId: number, term: number): void;
  /** A peer of this store applies entries, of `term` or later. */
  onCommitted(store: SimStore, groupId: number, term: number): void;
}

/** A store that can be killed and started again. */
export interface SimStore extends SimProcess<RunningStore> {
  /** Given by PD; 0 before. */
  readonly storeId: number;
  /** Undefined while down or starting. */
  readonly engine: RunningStore["engine"] | undefined;
  /** It runs from an older image of its disk, which somebody must know for older, or which may be too young for that. */
  setBack: "known" | "maybeUnknown" | undefined;
  /** Regions in which it has voted or acknowledged something since that older image was made: what it says from the image may be wrong. */
  readonly vouchedIn: Set<number>;
}

const KV_REWRITE_BYTES = 256 * 1024;

/** Makes a store with an empty disk that is not started. */
export function createSimStore(setting: StoreSetting, node: string): SimStore {
  const { safety, raft } = setting;
  let storeId = 0;
  const flags = {
    name: node,
    address: `${node}:7410`,
    "status-address": `${node}:7411`,
    pd: setting.pd.join(","),
    "data-dir": "/store",
    engine: "memory",
    "raft.tick-ms": raft.tickMs,
    "raft.election-ticks": raft.electionTicks,
    "raft.heartbeat-ticks": raft.heartbeatTicks,
    // Shorter than many a fault, so that retries and late messages meet sessions that are gone.
    "sessions.idle-ms": 2_000,
    "verify.interval-ms": setting.compareMs,
  };
  const argv = Object.entries(flags).flatMap(([flag, value]) => [`--${flag}`, String(value)]);
  const config = loadConfig(STORE_CONFIG, { argv, env: {} });
  const process = createSimProcess(setting, node, async ({ env, onFatal }) => {
    const running = await startStore(config, {
      env,
      openKv: (directory) => openMemoryKv({ disk: env.disk, directory, rewriteBytes: KV_REWRITE_BYTES }),
      fakePd: undefined,
      statusAddress: `${node}:7411`,
      onFatal,
      engine: {
        raft: { maxMessageBytes: raft.maxMessageBytes },
        observer: {
          onLeader: (groupId, peerId, term, lastIndex) => {
            safety.onLeader(groupId, peerId, term, (index) => (index > lastIndex ? 0 : -1));
            setting.onLeader(store, groupId, term);
          },
          onCommitted: (groupId, peerId, term, entries) => {
            safety.onCommitted(groupId, peerId, term, entries);
            const region = store.engine?.region(groupId);
            if (region?.isLeader === true) checkEntryRanges(region.descriptor, entries);
            setting.onCommitted(store, groupId, entries[0]?.term ?? 0);
          },
          // What an older disk remembers regresses; it must keep quiet about it.
          onHardState: (groupId, peerId, { term, vote }) => {
            if (store.setBack === undefined) safety.onDurable(groupId, peerId, term, vote);
          },
        },
      },
    });
    storeId = running.storeId;
    return running;
  });
  const store: SimStore = Object.defineProperties(process as SimStore, {
    storeId: { get: () => storeId },
    engine: { get: () => process.running?.engine },
    setBack: { value: undefined, writable: true },
    vouchedIn: { value: new Set() },
  });
  return store;
}
