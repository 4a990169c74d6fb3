/** `watch`: starts a watch, and resolves once every region in its range has responded. */
import { RheaError } from "@rhea/common";
import { WATCH_RELAY } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { RunningAtomicWatch, type AtomicWatch } from "./atomic-watch.js";
import { createWatchRelay } from "./relay.js";
import { Retries, type RetryDependencies } from "./retries.js";
import { planWatch, type WatchOptions } from "./watch-options.js";
import { startWatch } from "./watch-start.js";
import { RunningWatch, type Watch } from "./watch.js";

/** The watching call of the client. */
export interface WatchCalls {
  /**
   * Resolves when the watch has begun: it reports every change that is made from then on, or from `from` on, exactly
   * once and in order for each key. Locks and sequences are not reported. Rejects with `CompactedError` when
   * `from` is too old.
   */
  watch(options: WatchOptions & { readonly atomic?: true | undefined }): Promise<AtomicWatch>;
  /** With `atomic: false`, there are no batches, and no order between regions. */
  watch(options: WatchOptions): Promise<Watch>;
}

export function createWatchCalls(ctx: CallContext, retrying: RetryDependencies): WatchCalls {
  function watch(options: WatchOptions & { readonly atomic?: true | undefined }): Promise<AtomicWatch>;
  function watch(options: WatchOptions): Promise<Watch>;
  async function watch(options: WatchOptions): Promise<Watch> {
    const plan = planWatch(options);
    const { requests, pages, position } = await startWatch(ctx, plan, options, !plan.isAtomic);
    if (plan.signal?.aborted === true)
      throw new RheaError("CANCELLED", "watch: cancelled by the caller", { cause: plan.signal.reason });
    const retries = new Retries(retrying, plan);
    if (plan.isAtomic) return new RunningAtomicWatch(ctx, retries, plan, position);
    return new RunningWatch({ ctx, retries, requests, plan, clusterId: ctx.cluster.clusterId }, position, pages);
  }
  return Object.assign({ watch }, { [WATCH_RELAY]: createWatchRelay(ctx, retrying) });
}
