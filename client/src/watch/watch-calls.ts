/** Begins a watch: every region of its range has answered once before the caller goes on. */
import { RheaError, type Scheduler } from "@rhea/common";
import type { Kit } from "../calls/kit.js";
import type { KnownCluster } from "../known-cluster.js";
import { timeoutOf } from "../options.js";
import { PageRequests, type Page, type Question } from "./page-requests.js";
import { encodePosition } from "./position.js";
import { planWatch, type WatchOptions, type WatchPlan } from "./watch-options.js";
import { BUFFER_BYTES, CompactedError, RunningWatch, type Watch } from "./watch.js";

/** The watching call, as RheaClient documents it. */
export interface WatchCalls {
  /**
   * Resolves when the watch has begun: it reports every change that is made from then on, or from `from` on, exactly once and in order for each
   * key. Locks and sequences are not reported. Rejects with {@link CompactedError} when `from` is too old.
   */
  watch(options: WatchOptions): Promise<Watch>;
}

interface Answered {
  readonly question: Question;
  readonly page: Page;
}

export function createWatchCalls(kit: Kit, scheduler: Scheduler, cluster: KnownCluster): WatchCalls {
  return {
    async watch(options) {
      const plan = planWatch(options);
      const requests = new PageRequests(kit, plan.withPrevious);
      const cancel = (): void => requests.close();
      plan.signal?.addEventListener("abort", cancel);
      try {
        if (plan.signal?.aborted === true) cancel();
        const answered = await askAll(kit, requests, plan, timeoutOf(options, kit.options.timeoutMs), cluster);
        plan.signal?.throwIfAborted();
        const { clusterId } = cluster;
        const position = answered.map(({ question: { start, end, from }, page }) => ({
          start,
          end,
          from: page.oldest ?? from ?? page.next,
        }));
        const pages = answered.map(({ page }) => page);
        if (pages.some(({ oldest }) => oldest !== undefined))
          throw new CompactedError(encodePosition(position, clusterId));
        return new RunningWatch({ kit, scheduler, requests, plan, clusterId }, position, pages);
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

/** One page from each region, in key order. */
async function askAll(
  kit: Kit,
  requests: PageRequests,
  { range, from }: WatchPlan,
  timeoutMs: number,
  cluster: KnownCluster,
): Promise<Answered[]> {
  const deadlineMs = kit.clock.monotonicMs() + timeoutMs;
  const answered: Answered[] = [];
  const ask = async (question: Question): Promise<void> => {
    const leftMs = Math.max(1, deadlineMs - kit.clock.monotonicMs());
    const answer = await requests.ask(question, { timeoutMs: leftMs, waitMs: 0, maxBytes: BUFFER_BYTES.least });
    if ("changes" in answer) answered.push({ question, page: answer });
    else await Promise.all(answer.map(ask));
  };
  try {
    await Promise.all((from?.position ?? [{ ...range, from: undefined }]).map(ask));
  } finally {
    // Only now is the cluster known for sure; and whatever else its stores said of another one's position, this is why.
    requireCluster(from?.clusterId, cluster);
  }
  return answered.sort((a, b) => (a.page.start < b.page.start ? -1 : 1));
}

function requireCluster(ofPosition: number | undefined, { clusterId }: KnownCluster): void {
  if (ofPosition === undefined || clusterId === 0 || clusterId === ofPosition) return;
  const what = `the position is of cluster ${ofPosition}, this client belongs to cluster ${clusterId}`;
  throw new RheaError("CLUSTER_MISMATCH", `watch: ${what}; watch without it`);
}
