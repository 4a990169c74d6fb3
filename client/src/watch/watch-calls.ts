/** `watch`: starts a watch, and resolves once every region in its range has responded. */
import { RheaError } from "@rhea/common";
import type { CallContext } from "../calls/call-context.js";
import type { ClientEnvironment } from "../environment.js";
import type { KnownCluster } from "../known-cluster.js";
import { timeoutOf } from "../options.js";
import { fetchFirstPages } from "./first-pages.js";
import { PageRequests } from "./page-requests.js";
import { encodePosition } from "./position.js";
import { RefusalProbe } from "./refusal-probe.js";
import { Retries, rateLimited } from "./retries.js";
import { planWatch, type WatchOptions } from "./watch-options.js";
import { CompactedError, RunningWatch, type Watch } from "./watch.js";

/** The watching call of the client. */
export interface WatchCalls {
  /**
   * Resolves when the watch has begun: it reports every change that is made from then on, or from `from` on, exactly once and in order for each
   * key. Locks and sequences are not reported. Rejects with {@link CompactedError} when `from` is too old.
   */
  watch(options: WatchOptions): Promise<Watch>;
}

export function createWatchCalls(ctx: CallContext, env: ClientEnvironment, cluster: KnownCluster): WatchCalls {
  const { clock, scheduler } = env;
  const warn = rateLimited(clock, (error) => env.warn?.(error));
  const shared = { clock, scheduler, warn, probe: new RefusalProbe(ctx, env, cluster) };
  return {
    async watch(options) {
      const plan = planWatch(options);
      const requests = new PageRequests(ctx, plan.withPrevious);
      const cancel = (): void => requests.close();
      plan.signal?.addEventListener("abort", cancel);
      try {
        if (plan.signal?.aborted === true) cancel();
        const ranges = plan.from?.position ?? [{ ...plan.range, from: undefined }];
        const fetching = fetchFirstPages(ctx, requests, ranges, timeoutOf(options, ctx.options.timeoutMs));
        // The cluster id is known only now. A position from another cluster explains any other error, so it takes precedence.
        const { pages, position } = await fetching.finally(() => requireCluster(plan.from?.clusterId, cluster));
        plan.signal?.throwIfAborted();
        const { clusterId } = cluster;
        if (pages.some(({ oldest }) => oldest !== undefined))
          throw new CompactedError(encodePosition(position, clusterId));
        return new RunningWatch(
          { ctx, retries: new Retries(shared, plan), requests, plan, clusterId },
          position,
          pages,
        );
      } catch (cause) {
        cancel();
        throw plan.signal?.aborted === true
          ? new RheaError("CANCELLED", "watch: cancelled by the caller", { cause })
          : cause;
      } finally {
        plan.signal?.removeEventListener("abort", cancel);
      }
    },
  };
}

function requireCluster(ofPosition: number | undefined, { clusterId }: KnownCluster): void {
  if (ofPosition === undefined || clusterId === 0 || clusterId === ofPosition) return;
  const what = `the position is of cluster ${ofPosition}, this client belongs to cluster ${clusterId}`;
  throw new RheaError("CLUSTER_MISMATCH", `watch: ${what}; watch without it`);
}
