/** What all streams of one user have in common, so that more connections bring no more of the store's memory or time. */
import { crc32, type Clock, type Scheduler } from "@rhea/common";

/** Bytes of large messages that are being worked on, until their last answer. */
const LARGE_BYTES = 1.5 * 2 ** 20;
/** Scans and multi-gets that are under way: fewer than the engine reads at once, so that one user leaves room for others. */
const LONG_READS = 8;
/** Heavy work rests so many times as long as it took: if others are at work, and if a light client may have had to wait for it. */
const REST_PER_WORK = { atWork: 3, busy: 9 } as const;
/** For each of the two: how many ms before the heavy work the other must have been heard, at the earliest. */
const HEARD_WITHIN_MS = { atWork: 500, busy: 25 } as const;
/** The longest rest for one piece of work, and for all that is owed; beside another user, up to `overdrawn`. `saved` is gained in quiet times. */
const REST_MS = { one: 250, all: 1_000, overdrawn: 2_000, saved: 100 } as const;
/** Rests between large messages are short for the first `burst` after `quietMs` without any, and always where no other user is at work. */
const LARGE_REST = { shortMs: 1_000, longMs: 4_000, burst: 6, quietMs: 10_000 } as const;
/** A large message for a region in trouble keeps the next one waiting only so long. */
const LARGE_PATIENCE_MS = 1_000;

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
  /** Its number in the log; 0: an administrator. */
  readonly user: number;
  readonly largeMessages = new Allowance(LARGE_BYTES);
  readonly longReads = new Allowance(LONG_READS);
  /** Operations without an answer, and the bytes of their messages. */
  open = 0;
  openBytes = 0;
  /** Of the stored values that its merges are rewriting (`copies.ts`). */
  readonly copiedBytes = { small: 0, large: 0 };
  /** Of its reads that wait for a lock or a change. */
  parkedBytes = 0;
  /** When its last message came; monotonic ms. */
  heardMs = -Infinity;
  /** When its streams that ask for little had their last answer. One that turns heavy leaves: it would rest for itself. */
  readonly light = new Map<object, number>();
  #restsUntilMs = -Infinity;
  #large = { inARow: 0, lastMs: -Infinity };
  /** Its heavy streams that wait for the end of the rest, in order. A timer runs while there are any. */
  readonly #resting = new Set<() => void>();
  readonly #behind = new Set<{ readonly unsentBytes: number }>();
  readonly #time: Time;
  readonly #all: ReadonlyMap<string, UserShare>;
  readonly #writers: ReadonlyMap<number, number>;

  constructor(user: number, time: Time, all: ReadonlyMap<string, UserShare>, writers: ReadonlyMap<number, number>) {
    this.user = user;
    this.#writers = writers;
    this.#time = time;
    this.#all = all;
  }

  /** The rest that `workedMs` of heavy work owe to other users, and to light streams of this one. Alone, it has the whole store. */
  restAfter(workedMs: number): number {
    const beganMs = this.#time.clock.monotonicMs() - workedMs;
    let factor = this.#isAnotherAtWork(beganMs) ? REST_PER_WORK.atWork : 0;
    for (const share of this.#all.values()) {
      for (const [stream, answeredMs] of share.light) {
        if (answeredMs > beganMs - HEARD_WITHIN_MS.busy) return REST_PER_WORK.busy * workedMs;
        if (answeredMs > beganMs - HEARD_WITHIN_MS.atWork) factor = REST_PER_WORK.atWork;
        else share.light.delete(stream);
      }
    }
    return factor * workedMs;
  }

  /** For a message that has taken `bytes` of `largeMessages`. Call the result at its last answer: they go back after a rest. */
  workOnLarge(bytes: number, receivingMs: number): () => void {
    const { clock, scheduler } = this.#time;
    const beganMs = clock.monotonicMs() - receivingMs;
    let isGivenBack = false;
    const giveBack = (): void => {
      isGivenBack = true;
      this.largeMessages.give(bytes);
    };
    const patience = scheduler.setTimer(LARGE_PATIENCE_MS, giveBack);
    return () => {
      patience.cancel();
      if (isGivenBack) this.largeMessages.give(-bytes);
      scheduler.setTimer(this.#restAfterLarge(clock.monotonicMs() - beganMs), giveBack);
    };
  }

  #restAfterLarge(workedMs: number): number {
    const nowMs = this.#time.clock.monotonicMs();
    const { burst, shortMs, longMs, quietMs } = LARGE_REST;
    const inARow = nowMs - this.#large.lastMs > quietMs ? 1 : this.#large.inARow + 1;
    this.#large = { inARow, lastMs: nowMs };
    const restMs = this.restAfter(workedMs);
    if (this.#isAnotherAtWork(nowMs - workedMs)) return Math.min(restMs, inARow > burst ? longMs : shortMs);
    return Math.min(restMs, REST_PER_WORK.atWork * workedMs, shortMs);
  }

  /** Here, or through another leader: heavy writes take the time of followers too. */
  #isAnotherAtWork(atMs: number): boolean {
    const sinceMs = atMs - HEARD_WITHIN_MS.atWork;
    for (const [user, appliedMs] of this.#writers) if (user !== this.user && appliedMs > sinceMs) return true;
    return [...this.#all.values()].some((share) => share !== this && share.heardMs > sinceMs);
  }

  /** Has all heavy streams of this user rest for the work of one. */
  charge(workedMs: number): void {
    const nowMs = this.#time.clock.monotonicMs();
    const untilMs =
      Math.max(this.#restsUntilMs, nowMs - REST_MS.saved) + Math.min(this.restAfter(workedMs), REST_MS.one);
    this.#restsUntilMs = Math.min(untilMs, nowMs + (this.#isAnotherAtWork(nowMs) ? REST_MS.overdrawn : REST_MS.all));
  }

  /** Whether even its light streams wait. A stream is light until it has done heavy work, so who takes a new one for each piece would never rest. */
  get isOverdrawn(): boolean {
    const untilMs = this.#restsUntilMs - REST_MS.all;
    // The first comparison saves most steps a look at the clock.
    return untilMs > this.heardMs && untilMs > this.#time.clock.monotonicMs();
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
  /** Of the reads of all users that wait for a lock or a change. */
  parkedBytes = 0;
  readonly #shares = new Map<string, UserShare>();
  readonly #time: Time;
  readonly #writers: ReadonlyMap<number, number>;

  /** `writers`: by user, when it last wrote through another store. */
  constructor(time: Time, writers: ReadonlyMap<number, number> = new Map()) {
    this.#writers = writers;
    this.#time = time;
  }

  of({ role, name } = { role: "", name: "" }): UserShare {
    const user = role === "client" ? crc32(Buffer.from(name)) : 0;
    const share = this.#shares.get(`${role}/${name}`) ?? new UserShare(user, this.#time, this.#shares, this.#writers);
    this.#shares.set(`${role}/${name}`, share);
    return share;
  }
}
