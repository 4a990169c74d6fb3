/**
 * Pauses a store's proposals during a consistent cut (a cluster-wide backup snapshot). If the pause ends early, regions
 * drop out of the cut, but it stays consistent.
 */
import { sleep, type TimerHandle } from "@rhea/common";
import { nextTurn } from "../base/time-slices.js";
import type { Region, RegionContext } from "../region/region.js";

const POLL_MS = 1;
/** Deleting a large range can take minutes, so a longer hold would only stall the other regions. */
const RANGE_DELETE_WAIT_MS = 100;

/** Whether a replica has applied its whole log. */
export function isDrained(region: Region): boolean {
  return region.node?.status().lastIndex === region.appliedIndex;
}

export class WritePause {
  /** The hold expired before its release, or some leader needed more time. */
  wasTooShort = false;
  readonly #env: RegionContext["env"];
  readonly #holdMs: number;
  readonly #resume: () => void;
  readonly #expiry: TimerHandle;
  /** Each region's revision when the `Hold` RPC returned. */
  readonly #revisions = new Map<Region, number>();
  #respondedMs = 0;

  constructor({ env, writeBatcher }: RegionContext, holdMs: number) {
    this.#env = env;
    this.#holdMs = holdMs;
    this.#resume = writeBatcher.pause();
    this.#expiry = env.scheduler.setTimer(holdMs, () => {
      this.wasTooShort = true;
      this.#resume();
    });
  }

  /**
   * Waits for the leaders to apply their logs, for half of the hold at most, and then notes every replica's revision.
   */
  async drain(regions: ReadonlyMap<number, Region>): Promise<void> {
    const { clock, scheduler } = this.#env;
    const startMs = clock.monotonicMs();
    const waitedMs = (): number => clock.monotonicMs() - startMs;
    const isBusy = (region: Region): boolean => {
      if (!region.isLeader || region.node?.isAllQuiet === true || isDrained(region)) return false;
      return region.exclusive === undefined || waitedMs() < RANGE_DELETE_WAIT_MS;
    };
    // What was proposed in this event-loop iteration reaches the log in the next.
    await nextTurn(scheduler);
    let busy = [...regions.values()].filter(isBusy);
    while (busy.length > 0 && waitedMs() < this.#holdMs / 2) {
      await sleep(scheduler, POLL_MS);
      busy = busy.filter(isBusy);
    }
    this.wasTooShort ||= busy.length > 0;
    for (const region of regions.values()) this.#revisions.set(region, region.revision);
    this.#respondedMs = clock.monotonicMs();
  }

  /** Whether the region's rows are the same as when the `Hold` RPC returned. */
  isUnchanged(region: Region): boolean {
    return this.#revisions.get(region) === region.revision;
  }

  /** The region's time when the `Hold` RPC returned, so that a late release shortens no TTL. */
  regionTimeMs({ time }: Region): number {
    return Math.max(time.timestamp, Math.floor(time.now() - (this.#env.clock.monotonicMs() - this.#respondedMs)));
  }

  end(): void {
    this.#expiry.cancel();
    this.#resume();
  }
}
