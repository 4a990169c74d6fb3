/** What all streams of one user have in common, so that more connections bring no more of the store's memory or time. */
import type { Clock } from "@rhea/common";

/** Bytes of large messages that are being worked on, until their last answer. */
const LARGE_BYTES = 1.5 * 2 ** 20;
const SCANS = 16;
/** While other users are at work, heavy work rests so many times as long as it took. */
const REST_PER_WORK = 3;
/** A user is at work for so long after its last message. */
const AT_WORK_MS = 100;
/** Heavy work of so many ms at a time is anybody's: a pause of the garbage collector looks the same. */
const FREE_MS = 20;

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
  /** When its last message came, and until when its heavy work so far is paid for by rest; monotonic ms. */
  heardMs = -Infinity;
  paidUntilMs = -Infinity;
  readonly #behind = new Set<{ readonly unsentBytes: number }>();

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
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** How long a user's next heavy work waits after `workedMs` of it. A user who is alone has the whole store. */
  restAfter(share: UserShare, workedMs: number, mostMs: number): number {
    const nowMs = this.#clock.monotonicMs();
    const sinceMs = nowMs - workedMs - AT_WORK_MS;
    if (![...this.#shares.values()].some((other) => other !== share && other.heardMs > sinceMs)) return 0;
    const fromMs = Math.max(share.paidUntilMs, nowMs - workedMs - REST_PER_WORK * FREE_MS);
    share.paidUntilMs = Math.min(fromMs + (1 + REST_PER_WORK) * workedMs, nowMs + mostMs);
    return Math.max(0, share.paidUntilMs - nowMs);
  }

  of({ role, name } = { role: "", name: "" }): UserShare {
    const share = this.#shares.get(`${role}/${name}`) ?? new UserShare();
    this.#shares.set(`${role}/${name}`, share);
    return share;
  }
}
