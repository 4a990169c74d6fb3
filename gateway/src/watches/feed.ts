/**
 * A feed reads the changes of a range once for all its watchers, with their user's certificate, so the stores check
 * that user's grants for every batch. Equal watches form a group, whose feeds merge as soon as they have caught up.
 */
import { RheaError } from "@rhea/client";
import type { RelayBatch, RelayPosition, RelayReader } from "@rhea/proto";
import { Problem } from "../http/problem.js";
import type { WatchBudget } from "./budget.js";
import { EncodedBatch, type Relay } from "./encoded-batch.js";
import { isAtOrBefore, later } from "./positions.js";
import { onStale } from "./staleness.js";

/** The largest transaction with the values that it replaces fits in. */
const MAX_BATCH_BYTES = 32 << 20;

/** Watches of one user with the same range and options. */
export interface Group {
  readonly user: string;
  readonly relay: Relay;
  readonly withPrevious: boolean;
  readonly isAtomic: boolean;
  readonly budget: WatchBudget;
  /** Each has at least one member. */
  readonly feeds: Set<Feed>;
}

export interface Member {
  /** Set by the feed. */
  feed: Feed | undefined;
  /** `ahead`: the member has had the changes before this position. */
  take(batch: EncodedBatch, ahead: RelayPosition | undefined): void;
  fail(error: unknown): void;
}

/** Adds a member to a feed that has not passed its position. A current member never waits for a feed's backlog. */
export function join(group: Group, member: Member, position: RelayPosition, isCurrent: boolean): void {
  const feeds = [...group.feeds].filter((feed) => isAtOrBefore(feed.position, position));
  const shared = feeds.find((feed) => feed.isCurrent) ?? (isCurrent ? undefined : feeds[0]);
  (shared ?? new Feed(group, position, isCurrent)).add(member, position);
}

export class Feed {
  readonly user: string;
  /** Whether it has no backlog, as far as it knows. */
  isCurrent: boolean;
  readonly #group: Group;
  /** Each with its own position, until the feed has reached that. Invariant: no member is behind the feed. */
  readonly #members = new Map<Member, RelayPosition | undefined>();
  /** Closed while the feed waits for its turn. */
  #reader: RelayReader;
  #heldBytes = 0;

  constructor(group: Group, position: RelayPosition, isCurrent: boolean) {
    this.user = group.user;
    this.isCurrent = isCurrent;
    this.#group = group;
    this.#reader = this.#read(position);
    group.feeds.add(this);
    this.#run().catch((error: unknown) => this.#fail(error));
  }

  get position(): RelayPosition {
    return this.#reader.position;
  }

  /** After all that the member has been given. */
  positionOf(member: Member): RelayPosition {
    const ahead = this.#members.get(member);
    return ahead === undefined ? [...this.position] : later(ahead, this.position);
  }

  add(member: Member, position: RelayPosition): void {
    member.feed = this;
    this.#members.set(member, isAtOrBefore(position, this.position) ? undefined : position);
  }

  /** Returns the member's position. The feed closes with its last member. */
  remove(member: Member): RelayPosition {
    const position = this.positionOf(member);
    member.feed = undefined;
    this.#members.delete(member);
    if (this.#members.size === 0) {
      this.#group.feeds.delete(this);
      this.#stopReading();
    }
    return position;
  }

  get #isOpen(): boolean {
    return this.#group.feeds.has(this);
  }

  #read(position: RelayPosition): RelayReader {
    const { relay, withPrevious, isAtomic } = this.#group;
    return relay.read(position, {
      withPrevious,
      isAtomic,
      maxBatchBytes: MAX_BATCH_BYTES,
      onStale,
      onHold: (bytes) => this.#hold(bytes),
      onProgress: () => this.#onCaughtUp(),
    });
  }

  #hold(bytes: number): void {
    if (!this.#group.budget.resize(this, this.#heldBytes, bytes))
      throw new RheaError("SERVER_BUSY", "the memory for watches is full");
    this.#heldBytes = bytes;
  }

  #stopReading(): void {
    this.#reader.close();
    this.#group.budget.leave(this);
    this.#hold(0);
  }

  async #run(): Promise<void> {
    while (this.#isOpen) if (!(await this.#deliverNext())) await this.#waitForTurn();
  }

  /** False if the batch did not fit. The reader retries the stores' own SERVER_BUSY, so this one is the budget's. */
  async #deliverNext(): Promise<boolean> {
    try {
      this.#deliver(await this.#reader.next());
      return true;
    } catch (error) {
      if (RheaError.from(error).code === "SERVER_BUSY") return false;
      throw error;
    }
  }

  async #waitForTurn(): Promise<void> {
    this.isCurrent = false;
    this.#stopReading();
    if (this.#isOpen) await this.#group.budget.waitForTurn(this);
    if (this.#isOpen) this.#reader = this.#read(this.position);
  }

  /** Synchronous, so that no member ever sees the feed's position ahead of the changes that it was given. */
  #deliver(batch: RelayBatch): void {
    if (!this.#isOpen) return;
    const encoded = batch.changes.length === 0 ? undefined : new EncodedBatch(this.#group.relay, batch);
    // JSON can be six times as large as its bytes.
    this.#hold(Math.max(this.#heldBytes, encoded?.bytes ?? 0));
    for (const [member, ahead] of this.#members)
      if (ahead !== undefined && isAtOrBefore(ahead, this.position)) this.#members.set(member, undefined);
    batch.commit();
    if (encoded !== undefined) for (const [member, ahead] of this.#members) member.take(encoded, ahead);
    this.#group.budget.leave(this);
    if (batch.more) this.isCurrent = false;
    else this.#onCaughtUp();
  }

  #onCaughtUp(): void {
    this.isCurrent = true;
    for (const other of this.#group.feeds) {
      if (other === this || !other.isCurrent || !isAtOrBefore(other.position, this.position)) continue;
      for (const member of this.#members.keys()) other.add(member, this.remove(member));
      return;
    }
  }

  #fail(error: unknown): void {
    const isTooLarge = RheaError.from(error).code === "BATCH_TOO_LARGE";
    const isOfPosition = isTooLarge || RheaError.from(error).code === "COMPACTED";
    // A 410, so that callers need only one way to recover.
    const advice = "list the keys again, or resume with atomic=false";
    const cause = isTooLarge
      ? new Problem("COMPACTED", `the watch is over ${MAX_BATCH_BYTES} bytes behind: ${advice}`)
      : error;
    this.#group.feeds.delete(this);
    for (const member of this.#members.keys()) {
      const position = this.remove(member);
      // A member that is ahead may not need the changes that the feed could not read.
      if (isOfPosition && !isAtOrBefore(position, this.position)) join(this.#group, member, position, false);
      else member.fail(cause);
    }
  }
}
