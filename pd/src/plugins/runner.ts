/**
 * Runs scheduling plugins for one cluster on PD's leader. It catches their errors, and passes on only validated
 * proposals.
 */
import { RheaError, type Logger } from "@rhea/common";
import type { RegionView } from "../cluster/index.js";
import type { OperationView, Proposal } from "../operations/index.js";
import type { HeartbeatPipeline, RegionReport } from "../pipeline/index.js";
import type { ScheduleContext } from "../schedule/index.js";
import { thrownText, type Plugins } from "./plugin.js";
import { viewFor } from "./plugin-view.js";
import { isEligibleForPlugins, planPluginRequest, parsePluginRequest } from "./plugin-request.js";

/** Requests taken from one scheduler per tick, since a generator may never end. */
const MAX_REQUESTS = 64;
/**
 * Per-region cooldown after a plugin's operation, so that two conflicting plugins cannot move a region continuously.
 */
const COOLDOWN_MS = 10_000;

/**
 * `threw` includes returning a promise. `invalid`: the result is not a request. `refused`: the request is unsafe or
 * impossible.
 */
type Failure = "threw" | "invalid" | "refused";
/** Starts an operation, if the limits allow it. */
type Start = (proposal: Proposal) => OperationView | undefined;

export class PluginRunner {
  readonly #plugins: Plugins;
  readonly #clusterId: number;
  readonly #logger: Logger;
  readonly #failures = new Map<string, { part: string; failure: Failure; count: number }>();
  /** Region -> monotonic end of its cooldown, earliest first. */
  readonly #cooldowns = new Map<number, number>();

  /** `logger` gets every failure, so it should be rate-limited. */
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

  /** Calls the handlers after PD has accepted a region's report. */
  handle({ regionId }: RegionView, context: ScheduleContext): void {
    for (const { name, run } of this.#plugins.handlers) {
      const cluster = viewFor(this.#clusterId, context);
      const region = cluster.region(regionId);
      if (region !== undefined) this.#call(name, () => run(region, cluster));
    }
  }

  /** Runs the checkers on a healthy region without an operation. The first request that starts wins. */
  check(region: RegionView, context: ScheduleContext, start: Start): OperationView | undefined {
    const { checkers } = this.#plugins;
    if (checkers.length === 0 || !this.#isFree(region.regionId, context) || !isEligibleForPlugins(region, context))
      return undefined;
    for (const { name, run } of checkers) {
      const cluster = viewFor(this.#clusterId, context);
      const shown = cluster.region(region.regionId);
      const output = shown && this.#call(name, () => run(shown, cluster));
      if (output === undefined || output === null) continue;
      const proposal = this.#validate(name, output, context, region.regionId);
      const operation = proposal && this.#start(proposal, context, start);
      if (operation !== undefined) return operation;
    }
    return undefined;
  }

  /** Asks the schedulers, and returns the operations that have started. */
  schedule(context: ScheduleContext, start: Start): readonly OperationView[] {
    const started: OperationView[] = [];
    for (const { name, run } of this.#plugins.schedulers) {
      const outputs = this.#call(name, () => run(viewFor(this.#clusterId, context))) ?? [];
      for (const output of this.#pull(name, outputs)) {
        const proposal = this.#validate(name, output, context);
        const operation = proposal && this.#start(proposal, context, start);
        if (operation !== undefined) started.push(operation);
      }
    }
    return started;
  }

  /** Iterates lazily, so that a generator sees the operation that its last request started. */
  *#pull(name: string, outputs: unknown): Generator {
    let left = MAX_REQUESTS;
    try {
      for (const output of outputs as Iterable<unknown>) {
        yield output;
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
  #validate(name: string, output: unknown, context: ScheduleContext, checked?: number): Proposal | undefined {
    let failure: Failure = "invalid";
    try {
      const request = parsePluginRequest(output);
      if (checked !== undefined && request.regionId !== checked)
        throw new RheaError("INVALID_ARGUMENT", `it was asked about region ${checked}, not ${request.regionId}`);
      failure = "refused";
      const kind = `plugin-${name}` as const;
      if (!this.#isFree(request.regionId, context) || context.isInBackoff(request.regionId, kind)) return undefined;
      return planPluginRequest(request, { kind, origin: checked === undefined ? "scheduler" : "checker" }, context);
    } catch (thrown) {
      this.#fail(name, failure, thrownText(thrown));
      return undefined;
    }
  }

  #isFree(regionId: number, context: ScheduleContext): boolean {
    return !context.isBusy(regionId) && context.nowMs >= (this.#cooldowns.get(regionId) ?? -Infinity);
  }

  #start(proposal: Proposal, { nowMs }: ScheduleContext, start: Start): OperationView | undefined {
    for (const [regionId, untilMs] of this.#cooldowns) {
      if (untilMs > nowMs) break;
      this.#cooldowns.delete(regionId);
    }
    const operation = start(proposal);
    if (operation !== undefined) this.#cooldowns.set(operation.regionId, nowMs + COOLDOWN_MS);
    return operation;
  }

  #fail(part: string, failure: Failure, error: string): void {
    this.#failures.getOrInsertComputed(`${part}/${failure}`, () => ({ part, failure, count: 0 })).count++;
    this.#logger.log("warn", "a plugin was skipped", { handler: part, code: failure, error });
  }
}
