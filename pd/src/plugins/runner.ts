/** Calls plugins for one cluster's leader. Whatever they throw or return, nothing but a judged proposal comes out. */
import { RheaError, type Logger } from "@rhea/common";
import type { RegionView } from "../cluster/index.js";
import type { OperationView, Proposal } from "../operations/index.js";
import type { HeartbeatPipeline, RegionReport } from "../pipeline/index.js";
import type { ScheduleContext } from "../schedule/index.js";
import { thrownText, type Plugins } from "./plugin.js";
import { viewFor } from "./plugin-view.js";
import { isOpenToPlugins, planWish, readWish } from "./plugin-request.js";

/** Wishes that are taken from one scheduler per tick: it may yield for ever. */
const MAX_WISHES = 64;
/** Plugins leave a region alone for so long after one began to change it: two that disagree must not keep it moving at full speed. */
const REST_MS = 10_000;

/** `threw`: also where it returned a promise. `invalid`: what it returned is no wish. `refused`: the wish is unsafe or impossible. */
type Failure = "threw" | "invalid" | "refused";
/** Starts an operation, if the limits allow it. */
type Start = (proposal: Proposal) => OperationView | undefined;

export class PluginRunner {
  readonly #plugins: Plugins;
  readonly #clusterId: number;
  readonly #logger: Logger;
  readonly #failures = new Map<string, { part: string; failure: Failure; count: number }>();
  /** Region -> monotonic ms at which its rest ends; the soonest first. */
  readonly #resting = new Map<number, number>();

  /** `logger` hears every failure, so it should be a seldom one. */
  constructor(plugins: Plugins | undefined, clusterId: number, logger: Logger) {
    this.#plugins = plugins ?? { handlers: [], checkers: [], schedulers: [] };
    this.#clusterId = clusterId;
    this.#logger = logger;
  }

  /** Puts the handlers behind PD's own, where they can neither stop nor change a report. */
  addTo(pipeline: HeartbeatPipeline, contextAt: (nowMs: number) => ScheduleContext): void {
    if (this.#plugins.handlers.length === 0) return;
    const handle = ({ region, nowMs }: RegionReport): undefined => {
      if (region !== undefined) this.handle(region, contextAt(nowMs));
    };
    pipeline.registerHandler({ name: "plugins", handle });
  }

  failures(): readonly { readonly part: string; readonly failure: Failure; readonly count: number }[] {
    return [...this.#failures.values()];
  }

  /** Shows the handlers a region whose report PD has taken in. */
  handle({ regionId }: RegionView, context: ScheduleContext): void {
    for (const { name, run } of this.#plugins.handlers) {
      const cluster = viewFor(this.#clusterId, context);
      const region = cluster.region(regionId);
      if (region !== undefined) this.#call(name, () => run(region, cluster));
    }
  }

  /** Asks the checkers about a healthy region that is at rest. The first wish that starts wins. */
  check(region: RegionView, context: ScheduleContext, start: Start): OperationView | undefined {
    const { checkers } = this.#plugins;
    if (checkers.length === 0 || !this.#isFree(region.regionId, context) || !isOpenToPlugins(region, context))
      return undefined;
    for (const { name, run } of checkers) {
      const cluster = viewFor(this.#clusterId, context);
      const shown = cluster.region(region.regionId);
      const wish = shown && this.#call(name, () => run(shown, cluster));
      if (wish === undefined || wish === null) continue;
      const proposal = this.#judge(name, wish, context, region.regionId);
      const operation = proposal && this.#start(proposal, context, start);
      if (operation !== undefined) return operation;
    }
    return undefined;
  }

  /** Asks the schedulers, and returns the operations that have started. */
  schedule(context: ScheduleContext, start: Start): readonly OperationView[] {
    const started: OperationView[] = [];
    for (const { name, run } of this.#plugins.schedulers) {
      const wishes = this.#call(name, () => run(viewFor(this.#clusterId, context))) ?? [];
      for (const wish of this.#pull(name, wishes)) {
        const proposal = this.#judge(name, wish, context);
        const operation = proposal && this.#start(proposal, context, start);
        if (operation !== undefined) started.push(operation);
      }
    }
    return started;
  }

  /** One by one, so that a generator sees what its last wish has started. */
  *#pull(name: string, wishes: unknown): Generator {
    let left = MAX_WISHES;
    try {
      for (const wish of wishes as Iterable<unknown>) {
        yield wish;
        if (--left === 0) return;
      }
    } catch (thrown) {
      this.#fail(name, "threw", thrownText(thrown));
    }
  }

  #call(name: string, run: () => unknown): unknown {
    try {
      const result = run();
      if (!(result instanceof Promise)) return result;
      result.catch(() => undefined); // it is counted here; unhandled, it would end the process
      this.#fail(name, "threw", "it returned a promise, and PD does not wait");
    } catch (thrown) {
      this.#fail(name, "threw", thrownText(thrown));
    }
    return undefined;
  }

  /** `checked`: the region that a checker was asked about. */
  #judge(name: string, wish: unknown, context: ScheduleContext, checked?: number): Proposal | undefined {
    let failure: Failure = "invalid";
    try {
      const request = readWish(wish);
      if (checked !== undefined && request.regionId !== checked)
        throw new RheaError("INVALID_ARGUMENT", `it was asked about region ${checked}, not ${request.regionId}`);
      failure = "refused";
      const kind = `plugin-${name}` as const;
      if (!this.#isFree(request.regionId, context) || context.isHeldBack(request.regionId, kind)) return undefined;
      return planWish(request, { kind, origin: checked === undefined ? "scheduler" : "checker" }, context);
    } catch (thrown) {
      this.#fail(name, failure, thrownText(thrown));
      return undefined;
    }
  }

  #isFree(regionId: number, context: ScheduleContext): boolean {
    return !context.isBusy(regionId) && context.nowMs >= (this.#resting.get(regionId) ?? -Infinity);
  }

  #start(proposal: Proposal, { nowMs }: ScheduleContext, start: Start): OperationView | undefined {
    for (const [regionId, untilMs] of this.#resting) {
      if (untilMs > nowMs) break;
      this.#resting.delete(regionId);
    }
    const operation = start(proposal);
    if (operation !== undefined) this.#resting.set(operation.regionId, nowMs + REST_MS);
    return operation;
  }

  #fail(part: string, failure: Failure, error: string): void {
    const counted = this.#failures.get(`${part}/${failure}`) ?? { part, failure, count: 0 };
    counted.count++;
    this.#failures.set(`${part}/${failure}`, counted);
    this.#logger.log("warn", "a plugin was skipped", { handler: part, code: failure, error });
  }
}
