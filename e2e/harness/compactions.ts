/**
 * Makes LevelDB compact under a checked workload, and proves that it did. With the default write buffer a workload fits
 * into one memtable, so that no read ever reaches a table.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";

/** Store flags. The cache is small too, or it would answer most reads. */
export const SMALL_BUFFERS = ["--leveldb.write-buffer-bytes", "1MiB", "--leveldb.cache-bytes", "256KiB"];

/** A merge of tables from level 1 or deeper into the next level. LevelDB logs a mere move differently. */
const DEEP_COMPACTION = /^.* Compacted \d+@[1-9] \+ \d+@\d files/gm;

/** 24 MiB in all, at up to 2.5 MiB a second. The pause leaves the CPU to the workload. */
const BALLAST = { keys: 96, valueBytes: 256 << 10, pauseMs: 100 } as const;

const FORCE_TIMEOUT_MS = 240_000;

interface ForceOptions {
  /** Whether it suffices that these stores have reached the count. Default: all must. */
  readonly isEnough?: (stores: readonly string[]) => Promise<boolean>;
  /** Ends the writes, without a failure. */
  readonly signal?: AbortSignal;
}

function readLog(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return "";
    throw error;
  }
}

/**
 * Counts each store's compactions into level 2 or deeper, from its construction on. Level 1 holds 10 MiB, so they need
 * more live data than that.
 */
export class DeepCompactions {
  /** By store. Each start of a store rotates LevelDB's log, so lines are remembered. They begin with their time. */
  readonly #lines = new Map<string, Set<string>>();
  readonly #before: Readonly<Record<string, number>> = {};
  readonly #dataDirOf: (store: string) => string;

  constructor(stores: readonly string[], dataDirOf: (store: string) => string) {
    this.#dataDirOf = dataDirOf;
    for (const store of stores) this.#lines.set(store, new Set());
    this.#before = this.counts();
  }

  /** By store. Misses the compactions of a process if its store has started twice since, without a call between. */
  counts(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const [store, lines] of this.#lines) {
      const directory = join(this.#dataDirOf(store), "data", "leveldb");
      for (const name of ["LOG", "LOG.old"])
        for (const [line] of readLog(join(directory, name)).matchAll(DEEP_COMPACTION)) lines.add(line);
      counts[store] = lines.size - (this.#before[store] ?? 0);
    }
    return counts;
  }

  /** The stores with at least `count` of them. */
  storesWith(count: number): string[] {
    return Object.entries(this.counts()).flatMap(([store, own]) => (own >= count ? [store] : []));
  }

  /**
   * Writes large values under `~ballast/` until every store has made `count` compactions, and fails if that takes too
   * long. LevelDB compacts the tables of a full level in turn, so the rows of a concurrent workload move down too.
   */
  async force(client: RheaClient, count: number, { isEnough, signal }: ForceOptions = {}): Promise<void> {
    const endMs = performance.now() + FORCE_TIMEOUT_MS;
    for (let i = 0; signal?.aborted !== true; i++) {
      const stores = this.storesWith(count);
      if (await (isEnough?.(stores) ?? stores.length === this.#lines.size)) return;
      if (performance.now() > endMs)
        assert.fail(`stores did not make ${count} compactions below level 1, but ${JSON.stringify(this.counts())}`);
      try {
        await client.put(`~ballast/${i % BALLAST.keys}`, randomBytes(BALLAST.valueBytes), { timeoutMs: 5_000 });
      } catch (error) {
        if (!(error instanceof RheaError)) throw error; // the workload's faults fail some writes
      }
      await sleep(BALLAST.pauseMs);
    }
  }
}
