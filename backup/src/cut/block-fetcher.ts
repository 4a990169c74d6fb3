import { RheaError, sleep, type Scheduler } from "@rhea/common";
import { BackupMethods, type ReadCutRequestInit, type ReadCutResponse } from "@rhea/proto";
import type { StoreLink } from "./store-links.js";

const READ_TIMEOUT_MS = 30_000;
/** A store that loses power resets no connection, so a slow read is accompanied by probes. */
const PROBE = { afterMs: 1_000, timeoutMs: 4_000 } as const;
const BUSY = { pauseMs: 20, attempts: 250 } as const;

/** Resolves to the error instead of rejecting, because a prefetched block may never be awaited. */
type FetchBlock = (link: StoreLink, request: ReadCutRequestInit) => Promise<ReadCutResponse | RheaError>;

/** Fetches the row blocks of one consistent cut (a cluster-wide snapshot) from the stores. */
export function blockFetcher(scheduler: Scheduler): FetchBlock {
  /** Stores that failed a probe. Their remaining reads fail at once, so that the next cut can use the new leaders. */
  const unreachable = new Map<StoreLink, RheaError>();

  async function readWhileReachable(link: StoreLink, request: ReadCutRequestInit): Promise<ReadCutResponse> {
    const abort = new AbortController();
    const probe = (): void => {
      timer = scheduler.setTimer(PROBE.timeoutMs, probe);
      link.data.unary(BackupMethods.Probe, link.id, { timeoutMs: PROBE.timeoutMs }).catch((cause: unknown) => {
        if (RheaError.from(cause).code === "SERVER_BUSY") return;
        unreachable.set(link, new RheaError("UNAVAILABLE", `store ${link.id.storeId} stopped answering`, { cause }));
        abort.abort();
      });
    };
    let timer = scheduler.setTimer(PROBE.afterMs, probe);
    try {
      return await link.data.unary(BackupMethods.Read, request, { timeoutMs: READ_TIMEOUT_MS, signal: abort.signal });
    } finally {
      timer.cancel();
    }
  }

  async function fetchBlock(link: StoreLink, request: ReadCutRequestInit): Promise<ReadCutResponse | RheaError> {
    for (let attempt = 1; ; attempt++) {
      try {
        return unreachable.get(link) ?? (await readWhileReachable(link, request));
      } catch (cause) {
        const error = unreachable.get(link) ?? RheaError.from(cause);
        if (error.code !== "SERVER_BUSY" || attempt === BUSY.attempts) return error;
      }
      await sleep(scheduler, BUSY.pauseMs);
    }
  }

  return fetchBlock;
}
