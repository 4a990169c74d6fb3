/** Reads a consistent cut (a cluster-wide snapshot) from the stores that have pinned it. */
import { RheaError, type Environment } from "@rhea/common";
import { BackupMethods, CUT_IDLE_SECONDS } from "@rhea/proto";
import { blockFetcher } from "./block-fetcher.js";
import type { Cut, CutRegion, RowBlock } from "./cut.js";
import type { StoreConnection } from "./store-connections.js";

const CALL_TIMEOUT_MS = 1_000;
const KEEPALIVE_MS = (CUT_IDLE_SECONDS * 1_000) / 6;

/**
 * `storeIds` maps each region's ID to the store that has pinned it. The caller must `close` the cut, or the stores keep
 * their snapshots until these expire.
 */
export function openCut(
  { clock, scheduler }: Pick<Environment, "clock" | "scheduler">,
  cutId: string,
  connections: readonly StoreConnection[],
  storeIds: ReadonlyMap<number, number>,
): Pick<Cut, "read" | "close"> {
  let readerCount = 0;
  let keptAliveMs = clock.monotonicMs();
  const options = { timeoutMs: CALL_TIMEOUT_MS };
  const fetchBlock = blockFetcher(scheduler);

  /** Reading from one store keeps the cut open on all. No timer does, so a stalled upload lets the snapshots expire. */
  function keepAlive(): void {
    if (clock.monotonicMs() - keptAliveMs < KEEPALIVE_MS) return;
    keptAliveMs = clock.monotonicMs();
    void Promise.allSettled(
      connections.map(({ id, control }) => control.unary(BackupMethods.Probe, { ...id, cutId }, options)),
    );
  }

  async function* read({ regionId }: CutRegion, sinceRevision?: number): AsyncGenerator<RowBlock> {
    const connection = connections.find(({ id }) => id.storeId === storeIds.get(regionId));
    if (connection === undefined) throw new RheaError("INVALID_ARGUMENT", `region ${regionId} is not part of the cut`);
    const request = { cutId, regionId, sinceRevision, readerId: ++readerCount };
    let next = fetchBlock(connection, request);
    for (let blockIndex = 1; ; blockIndex++) {
      keepAlive();
      const response = await next;
      if (response instanceof RheaError) throw response;
      // The store encodes the next block while the caller handles this one.
      if (!response.last) next = fetchBlock(connection, { ...request, blockIndex });
      if (response.rowCount > 0) yield { bytes: response.block, rowCount: response.rowCount };
      if (response.last) return;
    }
  }

  async function close(): Promise<void> {
    await Promise.allSettled(connections.map(({ control }) => control.unary(BackupMethods.Close, { cutId }, options)));
  }

  return { read, close };
}
