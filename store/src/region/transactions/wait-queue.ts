/**
 * Holds one replica's requests while intents or read locks block them. Most last milliseconds, much less than a
 * client's backoff. Read locks and writes go in the order of their arrival, so neither starves the other.
 */
import { RheaError, toLatin1, type Environment, type TimerHandle } from "@rhea/common";
import type { Command } from "@rhea/proto";
import { ReadLock } from "../snapshot-reads/read-lock.js";
import { valueKeysOf } from "../snapshot-reads/recent-writes.js";
import type { PendingCommand, ReplySink } from "../reply-sink.js";
import { areInConflict, commandAccess, isBlocked, type Access, type IntentState } from "./conflicts.js";
import { IntentAges } from "./intent-ages.js";
import { ProposedSteps } from "./proposed-steps.js";

/** After this long a request fails with SERVER_BUSY, and its sender retries. */
const MAX_WAIT_MS = 500;
/** An intent that outlasts a first wait by this much is taken to be stuck, and no wait is extended for it. */
const STUCK_MS = 2_500;
/** A command that is sent again within this time after SERVER_BUSY gets its place back. */
const KEEP_PLACE_MS = 2_000;

interface Replica extends IntentState {
  readonly regionId: number;
  readonly revision: number;
  readonly isLeader: boolean;
  readonly proposals: { unapplied(): PendingCommand[]; stopLingering(): void };
  readonly context: IntentState["context"] & { readonly env: Pick<Environment, "clock" | "scheduler"> };
}

interface Request {
  readonly id: number;
  readonly sink: ReplySink;
  readonly command?: Command;
  readonly user?: number;
  readonly deadlineMs?: number;
}

interface Waiter {
  readonly request: Request;
  readonly arrival: number;
  readonly access: Access;
  readonly retry: () => void;
  readonly timeout: TimerHandle;
}

/** A request that is blocked again keeps its first deadline and its place. */
const firstWaits = new WeakMap<Request, { readonly deadlineMs: number; readonly arrival: number }>();

/** The key that identifies a command and its resends, if it has one. */
function identityOf({ command, user = 0 }: Request): string | undefined {
  if (command === undefined) return undefined;
  return command.clientId.length > 0 ? `${user} ${command.seq} ${toLatin1(command.clientId)}` : command.txn?.id;
}

export class IntentWaitQueue {
  readonly #replica: Replica;
  readonly #waiters = new Set<Waiter>();
  /** Reads that were retried, and wait for their turn in the fair queue. Prepares stay behind them. */
  readonly #retriedReads = new Map<Request, Waiter>();
  readonly #ages = new IntentAges();
  /** Granted or not, each with its place in the order of arrival. */
  readonly #readLocks = new Map<ReadLock, number>();
  /** Of the commands that timed out, by identity. */
  readonly #keptPlaces = new Map<string, { readonly arrival: number; readonly expiry: TimerHandle }>();
  readonly #steps = new ProposedSteps();
  #arrivals = 0;
  #isWakeScheduled = false;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  get isEmpty(): boolean {
    return this.#waiters.size + this.#retriedReads.size + this.#readLocks.size === 0;
  }

  get mayBlockWrites(): boolean {
    return !this.isEmpty || !this.#steps.isEmpty || !this.#replica.intents.isEmpty;
  }

  /** Makes later writes to the keys wait, until {@link IntentWaitQueue.unlock}. */
  lock(access: Access, isTry: boolean): ReadLock {
    const lock = new ReadLock(access, isTry);
    this.#readLocks.set(lock, ++this.#arrivals);
    this.#replica.proposals.stopLingering();
    this.wake();
    return lock;
  }

  unlock(lock: ReadLock): void {
    lock.settle(false);
    if (this.#readLocks.delete(lock)) this.wake();
  }

  /** Takes the rows of the region's present revision. */
  onWrite(rows: readonly { readonly key: string }[]): void {
    if (this.#readLocks.size === 0) return;
    const keys = valueKeysOf(rows);
    for (const lock of this.#readLocks.keys()) lock.onWrite(this.#replica.revision, keys);
  }

  /** Called when the leader has accepted a step of two-phase commit for its log. */
  onStepProposed(command: Command): void {
    this.#steps.add(command);
    this.wake();
  }

  /** Called when proposals have reached apply, or were dropped. */
  onSettled(commands: readonly PendingCommand[] = []): void {
    if (this.#readLocks.size > 0) this.wake();
    if (this.#steps.isEmpty) return;
    for (const { command } of commands) {
      if (command.txn === null) continue;
      this.#steps.delete(command);
      this.wake();
    }
  }

  /** Called when the replica stops leading. */
  forgetProposals(): void {
    this.#steps.clear();
    this.wake();
  }

  /**
   * Queues the request if it has to wait, and returns whether it does. It is then either retried or answered with an
   * error. `redirect` may supply that error.
   */
  holds(request: Request, access: Access, retry: () => void, redirect?: () => RheaError | undefined): boolean {
    if (!this.#mustWait(access, this.#placeOf(request) ?? Infinity)) return false;
    this.enqueue(request, access, retry, redirect);
    return true;
  }

  /** Queues the request until the next {@link IntentWaitQueue.wake} at least. */
  enqueue(request: Request, access: Access, retry: () => void, redirect?: () => RheaError | undefined): void {
    const { clock, scheduler } = this.#replica.context.env;
    const nowMs = clock.monotonicMs();
    const arrival = this.#placeOf(request) ?? ++this.#arrivals;
    const deadlineMs = firstWaits.get(request)?.deadlineMs ?? nowMs + MAX_WAIT_MS;
    firstWaits.set(request, { deadlineMs, arrival });
    const timeout = scheduler.setTimer(Math.max(0, deadlineMs - nowMs), () => {
      this.#waiters.delete(waiter);
      if (this.#mayWaitLonger(request, access)) {
        firstWaits.set(request, { deadlineMs: clock.monotonicMs() + MAX_WAIT_MS, arrival });
        this.enqueue(request, access, retry, redirect);
        return;
      }
      this.#keepPlace(request, arrival);
      const { regionId } = this.#replica;
      const message = `region ${regionId}: a key is locked by an unfinished transaction; retry`;
      request.sink.error(request.id, redirect?.() ?? new RheaError("SERVER_BUSY", message, { details: { regionId } }));
      this.wake();
    });
    const waiter = { request, arrival, access, retry, timeout };
    this.#waiters.add(waiter);
    this.#replica.proposals.stopLingering();
  }

  /** Retries the requests that are no longer blocked, once the current entry has been applied. */
  wake(): void {
    if (this.isEmpty || this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    void Promise.resolve().then(() => {
      this.#isWakeScheduled = false;
      for (const waiter of [...this.#waiters].sort((a, b) => a.arrival - b.arrival)) {
        if (this.#mustWait(waiter.access, waiter.arrival)) continue;
        this.#waiters.delete(waiter);
        waiter.timeout.cancel();
        if (waiter.access.isRead) this.#keepAheadOfPrepares(waiter);
        waiter.retry();
      }
      this.#grantReadLocks();
    });
  }

  /** Called when a read gets its turn. Pass the same object as to `holds`, because requests are tracked by identity. */
  onServing(request: Request): void {
    this.#retriedReads.get(request)?.timeout.cancel();
    if (this.#retriedReads.delete(request)) this.wake();
  }

  /** The timer is for a read that never gets its turn, because its client is gone or takes no responses. */
  #keepAheadOfPrepares(waiter: Waiter): void {
    const timeout = this.#replica.context.env.scheduler.setTimer(MAX_WAIT_MS, () => this.onServing(waiter.request));
    this.#retriedReads.set(waiter.request, { ...waiter, timeout });
  }

  /**
   * Failing a read, range check or range deletion releases the prepares behind it, and its retry then waits for those.
   * It would never succeed beside transactions that take longer than one wait.
   */
  #mayWaitLonger({ deadlineMs = Infinity }: Request, access: Access): boolean {
    const { isLeader, intents, context } = this.#replica;
    const nowMs = context.env.clock.monotonicMs();
    if (!isLeader || access.preparing !== undefined || nowMs + MAX_WAIT_MS >= deadlineMs) return false;
    const scans = (access.checkedRanges ?? []).map((range): Access => ({ ...access, range, isRead: true }));
    const ages = (access.isRead || access.range ? [access] : scans).flatMap(
      (each) => this.#ages.oldestMs(intents, each, nowMs) ?? [],
    );
    return ages.length > 0 && Math.max(...ages) < STUCK_MS;
  }

  /** The request's first arrival, if it has waited before. */
  #placeOf(request: Request): number | undefined {
    const identity = this.#keptPlaces.size > 0 ? identityOf(request) : undefined;
    return (
      firstWaits.get(request)?.arrival ?? (identity === undefined ? undefined : this.#keptPlaces.get(identity)?.arrival)
    );
  }

  #keepPlace(request: Request, arrival: number): void {
    const identity = identityOf(request);
    if (identity === undefined) return;
    this.#keptPlaces.get(identity)?.expiry.cancel();
    const expiry = this.#replica.context.env.scheduler.setTimer(KEEP_PLACE_MS, () => this.#keptPlaces.delete(identity));
    this.#keptPlaces.set(identity, { arrival, expiry });
  }

  #mustWait(access: Access, arrival: number): boolean {
    if (access.isRead) return isBlocked(this.#replica, access);
    if (this.#steps.willBlock(this.#replica, access)) return true;
    if (this.isEmpty || this.#isRepeatedPrepare(access)) return false;
    for (const [lock, lockArrival] of this.#readLocks)
      if ((lockArrival < arrival || lock.revision !== undefined) && areInConflict(lock.access, access)) return true;
    return this.#isBehindWaiter(access, arrival);
  }

  /** A prepare whose response was lost must not queue behind the requests that wait for its own intents. */
  #isRepeatedPrepare({ preparing, keys, checkedLocks = new Set() }: Access): boolean {
    const { holders, shares } = this.#replica.intents;
    const isHeld = (key: string): boolean =>
      holders.get(key) === preparing || shares.get(key)?.some(({ id }) => id === preparing) === true;
    return preparing !== undefined && [...keys, ...checkedLocks].every(isHeld);
  }

  #grantReadLocks(): void {
    const { proposals, revision } = this.#replica;
    let unapplied: Access[] | undefined;
    for (const [lock, arrival] of this.#readLocks) {
      if (lock.revision !== undefined) continue;
      const conflicts = (other: Access): boolean => areInConflict(lock.access, other);
      const isAhead = (waiter: Waiter): boolean => waiter.arrival < arrival && conflicts(waiter.access);
      if (isBlocked(this.#replica, lock.access) || [...this.#waiters].some(isAhead)) {
        if (lock.isTry) this.unlock(lock);
        continue;
      }
      // Even a try-lock may wait for proposed commands, because they never wait for a lock.
      unapplied ??= proposals.unapplied().map(({ command }) => commandAccess(command));
      if (unapplied.some(conflicts)) continue;
      lock.revision = revision;
      lock.settle(true);
    }
  }

  /** A prepare queues behind earlier waiters for its keys. Otherwise overlapping transactions could starve a scan. */
  #isBehindWaiter(access: Access, arrival: number): boolean {
    if (access.preparing === undefined) return false;
    for (const others of [this.#retriedReads.values(), this.#waiters])
      for (const other of others) if (other.arrival < arrival && areInConflict(other.access, access)) return true;
    return false;
  }
}
