import { sleep, type Environment } from "@rhea/common";
import type { KvEngine } from "@rhea/store";

const MISS = { oneIn: 8, maxMs: 10 } as const;

/** Makes some prefetches wait, as LevelDB's do, so that splits, elections and crashes fall into those waits. */
export function withCacheMisses(kv: KvEngine, { rng, scheduler }: Pick<Environment, "rng" | "scheduler">): KvEngine {
  kv.prefetch = (keys) =>
    keys.length > 0 && rng.int(MISS.oneIn) === 0 ? sleep(scheduler, rng.int(MISS.maxMs)) : undefined;
  return kv;
}
