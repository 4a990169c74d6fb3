/** The ordered list of handlers that every region report passes. */
import type { RegionStats } from "@rhea/proto";
import type { RegionDescriptor, RegionView } from "../cluster/index.js";

/** One region report in the pipeline. Handlers fill in the mutable fields for later handlers. */
export interface RegionReport {
  /** The store whose stream brought it. */
  readonly storeId: number;
  readonly stats: RegionStats;
  /** Monotonic ms. */
  readonly nowMs: number;
  /** Set by `validate` when range, epoch or peers are newer than what is stored. */
  newer: RegionDescriptor | undefined;
  /** Set by `validate`: regions that the newer descriptor pushes out. */
  evicts: readonly RegionView[];
  /** Set by `region-cache`. */
  region: RegionView | undefined;
}

/** One stage. It must not block. */
export interface HeartbeatHandler {
  readonly name: string;
  /** True: when it throws the report is dropped instead of continuing without it. */
  readonly isRequired?: boolean;
  /** Returns undefined to continue, or why the report ends here. */
  handle(report: RegionReport): string | undefined;
}

export interface HandlerCounters {
  readonly name: string;
  /** Times it threw. */
  readonly failed: number;
}

interface Stage {
  readonly handler: HeartbeatHandler;
  failed: number;
}

/**
 * Runs reports through the handlers. An exception skips that handler, or drops the report if the handler is required.
 */
export class HeartbeatPipeline {
  readonly #stages: Stage[] = [];
  readonly #onFailure: (handler: string, error: unknown) => void;

  /** `onFailure` is called whenever a handler throws. */
  constructor(onFailure: (handler: string, error: unknown) => void) {
    this.#onFailure = onFailure;
  }

  /** Adds a handler at the end. */
  registerHandler(handler: HeartbeatHandler): void {
    this.#stages.push({ handler, failed: 0 });
  }

  /** Passes one report through. Returns why it was stopped, or undefined if it went all the way. */
  run(report: RegionReport): string | undefined {
    for (const stage of this.#stages) {
      try {
        const stop = stage.handler.handle(report);
        if (stop !== undefined) return stop;
      } catch (error) {
        stage.failed++;
        this.#onFailure(stage.handler.name, error);
        if (stage.handler.isRequired === true) return `${stage.handler.name} failed`;
      }
    }
    return undefined;
  }

  /** Counters in order of the handlers. */
  counters(): readonly HandlerCounters[] {
    return this.#stages.map(({ handler, failed }) => ({ name: handler.name, failed }));
  }
}
