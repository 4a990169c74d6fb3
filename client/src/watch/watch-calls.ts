/** `watch`: starts a watch, and resolves once every region in its range has responded. */
import { RheaError } from "@rhea/common";
import type { CallContext } from "../calls/call-context.js";
import type { KnownCluster } from "../known-cluster.js";
import { timeoutOf } from "../options.js";
import { currentPosition } from "../snapshots/cut.js";
import { RunningAtomicWatch, type AtomicWatch } from "./atomic-watch.js";
import { CompactedError } from "./compacted.js";
import { fetchFirstPages } from "./first-pages.js";
import { PageRequests } from "./page-requests.js";
import { encodePosition } from "./position.js";
import { Retries, type RetryDependencies } from "./retries.js";
import { planWatch, type WatchOptions } from "./watch-options.js";
import { RunningWatch, type Watch } from "./watch.js";

/** The watching call of the client. */
export interface WatchCalls {
  /** Starts a watch that delivers whole transactions.  */
  watch(options: WatchOptions & { readonly atomic: true }): Promise<AtomicWatch>;
  /**
   * Resolves when the watch has begun: it reports every change that is made from then on, or from `from` on, exactly
   * once and in order for each key. Locks and sequences are not reported. Rejects with {@link CompactedError} when
   * `from` is too old.
   */
  watch(options: WatchOptions): Promise<Watch>;
}

export function createWatchCalls(ctx: CallContext, retrying: RetryDependencies): WatchCalls {
  function watch(options: WatchOptions & { readonly atomic: true }): Promise<AtomicWatch>;
  function watch(options: WatchOptions): Promise<Watch>;
  async function watch(options: WatchOptions): Promise<Watch> {
    const { cluster, clock } = ctx;
    const plan = planWatch(options);
    const { signal } = plan;
    const requests = new PageRequests(ctx, plan.withPrevious);
    const cancel = (): void => requests.close();
    signal?.addEventListener("abort", cancel);
    try {
      if (signal?.aborted === true) cancel();
      const timeoutMs = timeoutOf(options, ctx.options.timeoutMs);
      const deadlineMs = clock.monotonicMs() + timeoutMs;
      const ranges = plan.from?.position ?? [{ ...plan.range, from: undefined }];
      const fetching = fetchFirstPages(ctx, requests, ranges, timeoutMs);
      // The cluster id is known only now. A position from another cluster explains any other error, so it takes
      // precedence.
      const { pages, position } = await fetching.finally(() => requireCluster(plan.from?.clusterId, cluster));
      signal?.throwIfAborted();
      const { clusterId } = cluster;
      if (pages.some(({ oldest }) => oldest !== undefined))
        throw new CompactedError(encodePosition(position, clusterId));
      const retries = new Retries(retrying, plan);
      if (!plan.isAtomic) return new RunningWatch({ ctx, retries, requests, plan, clusterId }, position, pages);
      if (plan.from !== undefined) return new RunningAtomicWatch(ctx, retries, plan, position);
      // The first pages are of different instants.
      const leftMs = Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs()));
      const cut = await currentPosition(ctx, plan.range, { timeoutMs: leftMs, signal });
      signal?.throwIfAborted();
      return new RunningAtomicWatch(ctx, retries, plan, cut);
    } catch (cause) {
      cancel();
      throw signal?.aborted === true ? new RheaError("CANCELLED", "watch: cancelled by the caller", { cause }) : cause;
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  }
  return { watch };
}

function requireCluster(ofPosition: number | undefined, { clusterId }: KnownCluster): void {
  if (ofPosition === undefined || clusterId === 0 || clusterId === ofPosition) return;
  const what = `the position is of cluster ${ofPosition}, this client belongs to cluster ${clusterId}`;
  throw new RheaError("CLUSTER_MISMATCH", `watch: ${what}; watch without it`);
}
