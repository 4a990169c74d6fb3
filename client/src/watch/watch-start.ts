/** Establishes where a watch starts, by asking every region in its range. */
import { RheaError } from "@rhea/common";
import type { CallContext } from "../calls/call-context.js";
import type { KnownCluster } from "../known-cluster.js";
import { timeoutOf, type CallOptions } from "../options.js";
import { currentPosition } from "../snapshots/cut.js";
import { CompactedError } from "./compacted.js";
import { fetchFirstPages } from "./first-pages.js";
import { PageRequests, type Page } from "./page-requests.js";
import { encodePosition, type Part } from "./position.js";
import type { WatchPlan } from "./watch-options.js";

export interface WatchStart {
  readonly requests: PageRequests;
  /** One of each region, in key order. */
  readonly pages: readonly Page[];
  readonly position: Part[];
}

/** Without `keepsChanges`, each page ends before its first change. */
export async function startWatch(
  ctx: CallContext,
  plan: WatchPlan,
  options: CallOptions,
  keepsChanges: boolean,
): Promise<WatchStart> {
  const { cluster, clock } = ctx;
  const { signal } = plan;
  const requests = new PageRequests(ctx, plan.withPrevious);
  const cancel = (): void => requests.close();
  signal?.addEventListener("abort", cancel);
  try {
    if (signal?.aborted === true) cancel();
    const timeoutMs = timeoutOf(options, ctx.options.timeoutMs);
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const ranges = plan.from?.position ?? [{ ...plan.range, from: undefined }];
    const fetching = fetchFirstPages(ctx, requests, ranges, timeoutMs, keepsChanges);
    // The cluster id is known only now. A position from another cluster explains any other error, so it takes
    // precedence.
    const { pages, position } = await fetching.finally(() => requireCluster(plan.from?.clusterId, cluster));
    signal?.throwIfAborted();
    if (pages.some(({ oldest }) => oldest !== undefined))
      throw new CompactedError(encodePosition(position, cluster.clusterId));
    if (!plan.isAtomic || plan.isByPage || plan.from !== undefined) return { requests, pages, position };
    // The first pages are of different instants.
    const leftMs = Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs()));
    const cut = await currentPosition(ctx, plan.range, { timeoutMs: leftMs, signal });
    signal?.throwIfAborted();
    return { requests, pages, position: [...cut] };
  } catch (cause) {
    cancel();
    throw signal?.aborted === true ? new RheaError("CANCELLED", "watch: cancelled by the caller", { cause }) : cause;
  } finally {
    signal?.removeEventListener("abort", cancel);
  }
}

function requireCluster(ofPosition: number | undefined, { clusterId }: KnownCluster): void {
  if (ofPosition === undefined || clusterId === 0 || clusterId === ofPosition) return;
  const what = `the position is of cluster ${ofPosition}, this client belongs to cluster ${clusterId}`;
  throw new RheaError("CLUSTER_MISMATCH", `watch: ${what}; watch without it`);
}
