/**
 * What clients sent and saw of counters, which are keys whose values only rise. It checks a restore point without
 * looking into the stores. A restored counter must be at least every value that a client had seen before the point's
 * time, and must have been sent by then. `now` must agree with the backup agent's wall clock.
 */
import { isInRange, type KeyRange } from "@rhea/common";
import { ROUNDING_MS, type RestoredRow } from "./applied-states.js";

interface CounterEvent {
  /** `seen`: acknowledged or read. */
  readonly kind: "sent" | "seen";
  readonly value: number;
  readonly timeMs: number;
}

/** Stores' clocks drift by up to 1% of a TTL. */
const DRIFT_MS = 50;

export class ClientHistory {
  readonly #now: () => number;
  readonly #events = new Map<string, CounterEvent[]>();

  constructor(now: () => number) {
    this.#now = now;
  }

  record(kind: CounterEvent["kind"], key: string, value: number): void {
    this.#events.getOrInsert(key, []).push({ kind, value, timeMs: this.#now() });
  }

  /**
   * The value to write with a TTL: the earliest time at which it may expire. Every write with a TTL must use it,
   * because `check` reads the value of any expiring row as that time.
   */
  expiringValue(ttlMs: number): string {
    return String(Math.floor(this.#now() + ttlMs));
  }

  /**
   * Says why the rows of a range cannot be those of `timeMs`. `rows` is by engine key, in which a value's key has the
   * prefix `d`.
   */
  check(timeMs: number, { start, end }: KeyRange, rows: ReadonlyMap<string, RestoredRow>): string | undefined {
    for (const [key, events] of this.#events) {
      if (!isInRange(key, start, end)) continue;
      const restored = Number(rows.get(`d${key}`)?.value.toString() ?? 0);
      const lost = events.find(
        (event) => event.kind === "seen" && event.timeMs < timeMs - ROUNDING_MS && event.value > restored,
      );
      if (lost !== undefined) return `${key} is ${restored}, but a client had seen ${lost.value}`;
      const sent = events.find(({ kind, value }) => kind === "sent" && value === restored);
      if (restored > 0 && (sent?.timeMs ?? Infinity) > timeMs + ROUNDING_MS)
        return `${key} is ${restored}, which was not sent yet`;
    }
    for (const [key, { value, ttlMs }] of rows)
      if (ttlMs !== undefined && timeMs + ttlMs + DRIFT_MS < Number(value.toString()))
        return `${key.slice(1)} expires early`;
    return undefined;
  }
}
