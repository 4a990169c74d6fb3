/** Reads row blocks from the stores, and detects a store that dies during a read. */
import { RheaError, sleep, retry, type Scheduler } from "@rhea/common";
import { BackupMethods, type ReadCutRequestInit, type ReadCutResponse } from "@rhea/proto";
import type { StoreConnection } from "./store-connections.js";

const READ_TIMEOUT_MS = 30_000;
/** A store that loses power resets no connection, so a slow read is accompanied by probes. */
const PROBE = { afterMs: 1_000, timeoutMs: 4_000 } as const;
const BUSY = { pauseMs: 20, attempts: 250 } as const;

/** Resolves to the error instead of rejecting, because a prefetched block may never be awaited. */
type FetchBlock = (connection: StoreConnection, request: ReadCutRequestInit) => Promise<ReadCutResponse | RheaError>;

/**
 * Fetches the row blocks of one consistent cut (a cluster-wide snapshot) from the stores. A store serves each block
 * only once, so a read that may have been served cannot be retried.
 */
export function blockFetcher(scheduler: Scheduler): FetchBlock {
  /** Stores that failed a probe. Their remaining reads fail at once, so that the next cut can use the new leaders. */
  const unreachable = new Map<StoreConnection, RheaError>();

  async function readWhileReachable(
    connection: StoreConnection,
    request: ReadCutRequestInit,
  ): Promise<ReadCutResponse> {
    const abort = new AbortController();
    const probe = (): void => {
      timer = scheduler.setTimer(PROBE.timeoutMs, probe);
      connection.data
        .unary(BackupMethods.Probe, connection.id, { timeoutMs: PROBE.timeoutMs })
        .catch((cause: unknown) => {
          if (RheaError.from(cause).code === "SERVER_BUSY") return;
          unreachable.set(
            connection,
            new RheaError("UNAVAILABLE", `store ${connection.id.storeId} stopped answering`, { cause }),
          );
          abort.abort();
        });
    };
    let timer = scheduler.setTimer(PROBE.afterMs, probe);
    try {
      return await connection.data.unary(BackupMethods.Read, request, {
        timeoutMs: READ_TIMEOUT_MS,
        signal: abort.signal,
      });
    } finally {
      timer.cancel();
    }
  }

  async function fetchBlock(
    connection: StoreConnection,
    request: ReadCutRequestInit,
  ): Promise<ReadCutResponse | RheaError> {
    return retry(async () => unreachable.get(connection) ?? readWhileReachable(connection, request), {
      attempts: BUSY.attempts,
      isRetryable: (error) => (unreachable.get(connection) ?? error).code === "SERVER_BUSY",
      beforeRetry: () => sleep(scheduler, BUSY.pauseMs),
    }).catch((cause: unknown) => unreachable.get(connection) ?? RheaError.from(cause));
  }

  return fetchBlock;
}
