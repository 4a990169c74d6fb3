/** A single, self-contained backup. */
import { RheaError, sleep, type Environment } from "@rhea/common";
import { gapsError } from "../cut/key-ranges.js";
import { pointId, rfc3339 } from "../repository/names.js";
import type { ClusterMetadata } from "../repository/restore-point.js";
import { cancellable } from "./cancellation.js";
import { ChainWriter, type ChainWriterOptions } from "./chain-writer.js";
import { checkKey } from "./check-key.js";
import type { BackupResult } from "./status.js";

const MAX_ROUNDS = 5;
const RETRY_DELAY_MS = 1_000;

export interface BackupOptions extends Pick<
  ChainWriterOptions,
  "repository" | "cuts" | "clusterName" | "signal" | "onProgress"
> {
  readonly env: Pick<Environment, "rng" | "scheduler">;
  readonly readMetadata: () => Promise<ClusterMetadata | undefined>;
}

/** Retries regions that fail, keeping what was copied. Throws UNAVAILABLE with the ranges that it could not cover. */
export async function backupOnce(options: BackupOptions): Promise<BackupResult> {
  await checkKey(options.repository);
  const metadata = await options.readMetadata();
  const repository = cancellable(options.repository, options.signal);
  const writer = new ChainWriter({ ...options, repository, metadata: () => metadata, isOnce: true });
  const totals = { rows: 0, bytes: 0 };
  for (let round = 1; ; round++) {
    const before = writer.state;
    const state = await writer.round().catch((thrown: unknown) => {
      // The destination has retried by itself. A cluster that answered before may be restarting.
      if (before === undefined || writer.hasPendingManifest || !RheaError.from(thrown).retryable) throw thrown;
      return before;
    });
    const { last, ranges } = state;
    for (const { rowCount, bytes } of state === before ? [] : last.updates.flatMap(({ blocks }) => blocks)) {
      totals.rows += rowCount;
      totals.bytes += bytes;
    }
    if (last.entry.isComplete)
      return {
        id: pointId(last.entry),
        time: rfc3339(last.timeMs),
        clusterId: last.clusterId,
        location: options.repository.store.location,
        regions: ranges.pointRanges(last).length,
        ...totals,
        storedBytes: writer.storedBytes,
      };
    if (round === MAX_ROUNDS) throw gapsError(last.gaps);
    await sleep(options.env.scheduler, RETRY_DELAY_MS);
  }
}
