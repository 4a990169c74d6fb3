import { RheaError, silentLogger } from "@rhea/common";
import { VirtualTime, createRandom } from "@rhea/testkit";
import { MIN_LEVEL } from "@rhea/proto";
import { BackupAgent, type AgentOptions } from "../agent/agent.js";
import { ChainWriter, type ChainWriterOptions } from "../agent/chain-writer.js";
import { backupOnce } from "../agent/once.js";
import { memoryObjectStore } from "../objects/memory-store.js";
import { objectCodec } from "../objects/object-codec.js";
import type { ObjectStore } from "../objects/object-store.js";
import { ModelCluster } from "./model-cluster.js";
import { listNames } from "./object-store-suite.js";

function faultyStore() {
  const memory = memoryObjectStore();
  /** Puts of names with the prefix fail, with `isStored` after they took effect. */
  const fault: { prefix?: string | undefined; isStored?: boolean } = {};
  const store: ObjectStore = {
    ...memory,
    async put(name, body) {
      const fails = fault.prefix !== undefined && name.startsWith(fault.prefix);
      if (!fails || fault.isStored === true) await memory.put(name, body);
      if (fails) throw new RheaError("DISK_FULL", "the destination is full");
    },
  };
  /** The names of the objects that were downloaded. */
  const reads: string[] = [];
  // The code under test gets a write-once store. Tests damage objects through `store`.
  const writeOnce: ObjectStore = {
    ...store,
    async put(name, body) {
      if ((await store.get(name)) !== undefined) throw new RheaError("PERMISSION_DENIED", `${name} exists`);
      await store.put(name, body);
    },
    get(name) {
      reads.push(name);
      return store.get(name);
    },
  };
  return { store, writeOnce, fault, reads };
}

/** A cluster with the keys a and z in two regions, and an empty repository, in virtual time. */
export function archiveFixture() {
  const time = new VirtualTime();
  const epochMs = time.wallOffsetMs;
  const cluster = new ModelCluster(time.clock);
  cluster.split("m");
  cluster.write("a", "1");
  cluster.write("z", "1");
  const { store, writeOnce, fault, reads } = faultyStore();
  const repository = { store: writeOnce, codec: objectCodec() };
  const logs: string[] = [];
  const logger = { ...silentLogger, log: (_level: string, message: string) => void logs.push(message) };
  const env = { clock: time.clock, scheduler: time.scheduler, rng: createRandom(1), logger };
  const readMetadata = async () => ({
    timeMs: time.clock.wallMs(),
    featureLevel: MIN_LEVEL,
    config: { replicas: 3 },
    timestamp: "9",
  });
  const options = { repository, cuts: cluster, env, readMetadata };
  return {
    time,
    cluster,
    store,
    repository,
    options,
    fault,
    logs,
    reads,
    /** Sets how far the wall clock is ahead of `trueMs`. */
    setClockError: (aheadMs: number) => void (time.wallOffsetMs = epochMs + aheadMs),
    trueMs: () => epochMs + time.clock.monotonicMs(),
    once: () => time.finish(backupOnce(options)),
    newWriter: (more: Partial<ChainWriterOptions> = {}) => new ChainWriter({ ...options, ...more }),
    /** Archives a point five seconds from now. */
    point: async (writer: ChainWriter) => {
      await time.advance(5_000);
      return (await writer.round()).last;
    },
    startAgent: (more: Partial<AgentOptions> = {}) => {
      const stop = new AbortController();
      const defaults = { intervalMs: 5_000, retentionMs: 3_600_000, schedule: () => Infinity, signal: stop.signal };
      const agent = new BackupAgent({ ...options, ...defaults, ...more });
      const running = agent.run();
      return {
        status: () => agent.status(),
        writeLastPoint: () => time.finish(agent.writeLastPoint()),
        stop: () => {
          stop.abort();
          return time.finish(running, 1);
        },
      };
    },
    names: (prefix = "") => listNames(store, prefix),
  };
}
