/** What all streams of one user have in common, so that more connections bring no more of the store's memory or time. */
import type { Clock, Scheduler } from "@rhea/common";

/** Bytes of large messages that are being worked on, until their last answer. */
const LARGE_BYTES = 1.5 * 2 ** 20;
const SCANS = 16;
/** While others are at work, heavy work rests so many times as long as it took. */
const REST_PER_WORK = 3;
/** Somebody is at work for so long after its last message: it may be waiting behind the heavy work. */
const AT_WORK_MS = 500;
/** Less than a client waits for a sign of life. */
const LONGEST_REST_MS = 250;

interface Time {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** Something of which there is only so much, given out in order of asking. Who finds some left gets all that it asks for. */
class Allowance {
  #left: number;
  readonly #waiting = new Set<() => void>();

  constructor(amount: number) {
    this.#left = amount;
  }

  /** Takes `amount`, or returns false and calls `wake` when it is worth asking again. Who is woken asks, or {@link Allowance.leave}s. */
  take(amount: number, wake: () => void): boolean {
    const [first = wake] = this.#waiting;
    if (this.#left <= 0 || first !== wake) {
      this.#waiting.add(wake);
      return false;
    }
    this.#left -= amount;
    this.leave(wake);
    return true;
  }

  give(amount: number): void {
    this.#left += amount;
    const [first] = this.#waiting;
    if (this.#left > 0) first?.();
  }

  /** Gives up a place in the line. */
  leave(wake: () => void): void {
    if (this.#waiting.delete(wake)) this.give(0);
  }
}

/** One user's. */
export class UserShare {
  readonly largeMessages = new Allowance(LARGE_BYTES);
  readonly scans = new Allowance(SCANS);
  /** Operations without an answer, and the bytes of their messages. */
  open = 0;
  openBytes = 0;
  /** When its last message came, and the last of a stream that asks for little; monotonic ms. */
  heardMs = -Infinity;
  heardLightMs = -Infinity;
  #restsUntilMs = -Infinity;
  /** Its heavy streams that wait for the end of the rest, in order. A timer runs while there are any. */
  readonly #resting = new Set<() => void>();
  readonly #behind = new Set<{ readonly unsentBytes: number }>();
  readonly #time: Time;
  readonly #all: ReadonlyMap<string, UserShare>;

  constructor(time: Time, all: ReadonlyMap<string, UserShare>) {
    this.#time = time;
    this.#all = all;
  }

  /** The rest that `workedMs` of heavy work owe to other users, and to light streams of this one. Alone, it has the whole store. */
  restAfter(workedMs: number): number {
    const sinceMs = this.#time.clock.monotonicMs() - workedMs - AT_WORK_MS;
    for (const share of this.#all.values())
      if ((share === this ? share.heardLightMs : share.heardMs) > sinceMs) return REST_PER_WORK * workedMs;
    return 0;
  }

  /** Has all heavy streams of this user rest for the work of one. */
  charge(workedMs: number): void {
    const nowMs = this.#time.clock.monotonicMs();
    const untilMs = Math.max(this.#restsUntilMs, nowMs) + this.restAfter(workedMs);
    this.#restsUntilMs = Math.min(untilMs, nowMs + LONGEST_REST_MS);
  }

  /** Whether a heavy stream has to rest now; `wake` is called afterwards. */
  rests(wake: () => void): boolean {
    const leftMs = this.#restsUntilMs - this.#time.clock.monotonicMs();
    if (leftMs <= 0) return false;
    if (this.#resting.size === 0) this.#time.scheduler.setTimer(Math.ceil(leftMs), () => this.#endRest());
    this.#resting.add(wake);
    return true;
  }

  /** Who has worked lines up behind the others. */
  #endRest(): void {
    for (const wake of this.#resting) {
      const leftMs = this.#restsUntilMs - this.#time.clock.monotonicMs();
      if (leftMs > 0) {
        this.#time.scheduler.setTimer(Math.ceil(leftMs), () => this.#endRest());
        return;
      }
      this.#resting.delete(wake);
      const wasLast = this.#resting.size === 0;
      wake();
      if (wasLast) return;
    }
  }

  /** Bytes of answers that wait in all streams which have asked this: those that hold more than a little. */
  unsentWith(stream: { readonly unsentBytes: number }): number {
    let sum = 0;
    for (const other of this.#behind) {
      if (other.unsentBytes === 0) this.#behind.delete(other);
      else if (other !== stream) sum += other.unsentBytes;
    }
    this.#behind.add(stream);
    return sum + stream.unsentBytes;
  }
}

/** Those of one store, by the name in the certificate. Without TLS all callers are one user. */
export class UserShares {
  readonly #shares = new Map<string, UserShare>();
  readonly #time: Time;

  constructor(time: Time) {
    this.#time = time;
  }

  of({ role, name } = { role: "", name: "" }): UserShare {
    const share = this.#shares.get(`${role}/${name}`) ?? new UserShare(this.#time, this.#shares);
    this.#shares.set(`${role}/${name}`, share);
    return share;
  }
}
