/**
 * Delays the writes of heavy writers while the engine is behind or their region waits for its split, so that other
 * writers notice neither (docs/internals/admission.md).
 */
import { TokenBucket, type Environment } from "@rhea/common";
import type { Extent } from "@rhea/proto";
import type { Region } from "../region/region.js";

const POLL_MS = 10;
/** After 450 ms without a response, a client would suspect the leader, and later send the write a second time. */
const MAX_DELAY_MS = 350;
/** A shorter command is never delayed. Even the store's peak rate of them adds little data. */
export const SMALL_BYTES = 512;
/** What each writer may send without delay: 64 KiB a second, also in one burst. In all buckets, a token is a byte. */
export const ALLOWANCE = { burst: 64 << 10, msPerToken: 1_000 / (64 << 10) } as const;
/** It saves up no burst for when throttling starts. */
const UNLIMITED = { burst: 0, msPerToken: 0 } as const;
/** Writes get the rate at which they would use up the remaining headroom in `horizonMs`, or the minimum. */
interface Rate {
  readonly horizonMs: number;
  readonly minBytesPerMs: number;
}
/** An engine also takes the writes that other leaders admit. */
const ENGINE_RATE: Rate = { horizonMs: 20_000, minBytesPerMs: 300 };
const REGION_RATE: Rate = { horizonMs: 3_000, minBytesPerMs: 1_000 };
/** A split that has not come by then is not about to: PD is down or paused, or the limit was lowered. */
const MAX_SPLIT_WAIT_MS = 30_000;

type ThrottledRegion = Pick<Region, "descriptor" | "isLeader"> & {
  readonly size: Extent & { readonly isGuess: boolean };
};

export interface ThrottledWrite {
  readonly region: ThrottledRegion;
  readonly bytes: number;
  /** Called once. A write that has waited too long must not start. */
  readonly resume: (isOverdue: boolean) => void;
}

export interface WriteThrottleOptions {
  readonly env: Pick<Environment, "clock" | "scheduler">;
  /** How many more bytes the engine takes before all writes stall; Infinity while it keeps up. */
  readonly headroomBytes: () => number;
  readonly regionLimit: () => Extent;
}

export class WriteThrottle {
  /** Writes delayed since the start. */
  delayedWrites = 0;
  readonly #options: WriteThrottleOptions;
  readonly #engine = new TokenBucket(UNLIMITED);
  readonly #oversized = new WeakMap<ThrottledRegion, { version: number; sinceMs: number; bucket: TokenBucket }>();
  /** Oldest first. Invariant: a poll is scheduled unless it is empty. */
  #queue: (ThrottledWrite & { readonly deadlineMs: number })[] = [];

  constructor(options: WriteThrottleOptions) {
    this.#options = options;
  }

  /** Whether a write may start now. If not, pass it to {@link WriteThrottle.delay}. Each client has its `allowance`. */
  admits(region: ThrottledRegion, bytes: number, allowance: TokenBucket): boolean {
    if (bytes < SMALL_BYTES) return true;
    const nowMs = this.#options.env.clock.monotonicMs();
    if (allowance.balance(nowMs) >= bytes) {
      allowance.take(bytes, nowMs);
      return true;
    }
    const isBehindOthers =
      this.#queue.length > 0 && (this.#options.headroomBytes() < Infinity || this.#oversized.has(region));
    return !isBehindOthers && this.#tryTake(region, bytes);
  }

  delay(write: ThrottledWrite): void {
    this.delayedWrites++;
    const deadlineMs = this.#options.env.clock.monotonicMs() + MAX_DELAY_MS;
    if (this.#queue.push({ ...write, deadlineMs }) === 1) this.#schedulePoll();
  }

  #schedulePoll(): void {
    const { clock, scheduler } = this.#options.env;
    scheduler.setTimer(POLL_MS, () => {
      const nowMs = clock.monotonicMs();
      const all = this.#queue;
      const ready = new Set(all.filter((one) => nowMs > one.deadlineMs || this.#tryTake(one.region, one.bytes)));
      this.#queue = all.filter((one) => !ready.has(one));
      if (this.#queue.length > 0) this.#schedulePoll();
      for (const { resume, deadlineMs } of ready) resume(nowMs > deadlineMs);
    });
  }

  #tryTake(region: ThrottledRegion, bytes: number): boolean {
    if (!region.isLeader) return true; // it is about to be redirected
    const nowMs = this.#options.env.clock.monotonicMs();
    const allows = (bucket: TokenBucket, headroomBytes: number, rate: Rate): boolean => {
      const bytesPerMs = Math.max(rate.minBytesPerMs, headroomBytes / rate.horizonMs);
      const burst = 5 * POLL_MS * bytesPerMs;
      bucket.options = bytesPerMs === Infinity ? UNLIMITED : { burst, msPerToken: 1 / bytesPerMs };
      return bucket.take(0, nowMs) >= 0;
    };
    if (!allows(this.#engine, this.#options.headroomBytes(), ENGINE_RATE)) return false;
    const { size, descriptor } = region;
    const limit = this.#options.regionLimit();
    const fillRatio = Math.max(size.bytes / limit.bytes, size.keys / limit.keys);
    if (fillRatio <= 1 || size.isGuess) this.#oversized.delete(region);
    else {
      const { version } = descriptor.epoch;
      let state = this.#oversized.get(region);
      if (state?.version !== version)
        this.#oversized.set(region, (state = { version, sinceMs: nowMs, bucket: new TokenBucket(UNLIMITED) }));
      // The headroom ends at twice the limit.
      const headroomBytes = nowMs > state.sinceMs + MAX_SPLIT_WAIT_MS ? Infinity : size.bytes * (2 / fillRatio - 1);
      if (!allows(state.bucket, headroomBytes, REGION_RATE)) return false;
      state.bucket.take(bytes, nowMs);
    }
    this.#engine.take(bytes, nowMs);
    return true;
  }
}
