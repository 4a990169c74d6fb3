/** One caller's watch. It takes batches from a feed, and leaves the feed while its connection cannot keep up. */
import type { RelayPosition } from "@rhea/proto";
import { SMALL_BYTES } from "../http/exchange.js";
import { eventHead, eventTail, type EventStream } from "../http/event-stream.js";
import { Problem } from "../http/problem.js";
import { idOf, type EncodedBatch } from "./encoded-batch.js";
import { join, type Feed, type Group, type Member } from "./feed.js";
import { Outbox } from "./outbox.js";

/** A watcher with this much unwritten takes one more batch. The stores keep the rest for it. */
const BACKLOG_BYTES = 1 << 20;

export class Watcher implements Member {
  feed: Feed | undefined;
  readonly #group: Group;
  readonly #stream: EventStream;
  readonly #outbox: Outbox;
  /** Set while it has left its feed: where it joins one again. */
  #pausedAt: RelayPosition | undefined;

  constructor(group: Group, stream: EventStream) {
    this.#group = group;
    this.#stream = stream;
    this.#outbox = new Outbox(stream, () => this.#resume());
  }

  take(batch: EncodedBatch, ahead: RelayPosition | undefined): void {
    const { budget, user, isAtomic } = this.#group;
    const backlog = this.#outbox.bytes;
    if (batch.holders++ === 0) budget.count(user, batch.bytes);
    if (backlog >= BACKLOG_BYTES || (backlog > SMALL_BYTES && budget.isFull(user)))
      this.#pausedAt = this.feed?.remove(this);
    this.#outbox.push({
      pieces: isAtomic ? batch.asOneEvent(ahead) : batch.asSingleEvents(ahead),
      bytes: batch.bytes,
      release() {
        if (--batch.holders === 0) budget.count(user, -batch.bytes);
      },
    });
  }

  /** Sends the position, unless events wait, which have one too. */
  sendProgress(): void {
    if (this.feed === undefined || !this.#outbox.isEmpty) return;
    const id = idOf(this.#group.relay, this.feed.positionOf(this));
    this.#outbox.push({ pieces: [Buffer.from(`${eventHead("progress")}{}${eventTail(id)}`)].values(), bytes: 0 });
  }

  fail(error: unknown): void {
    this.#pausedAt = undefined;
    this.feed?.remove(this);
    this.#outbox.end(Problem.from(error));
  }

  /** Call it when the response has closed. */
  close(problem: Problem): void {
    this.#outbox.clear();
    this.fail(problem);
  }

  /** Closes a connection that has stopped reading, or is slow while others wait for its memory. */
  dropIfSlow(nowMs: number, timeoutMs: number): void {
    const [outbox, { budget, user }] = [this.#outbox, this.#group];
    const holdsUpOthers = outbox.bytes > SMALL_BYTES && outbox.isTooSlow(nowMs) && budget.isContended(user);
    if (holdsUpOthers || outbox.stalledMs(nowMs) > timeoutMs) this.#stream.destroy();
  }

  #resume(): void {
    const position = this.#pausedAt;
    this.#pausedAt = undefined;
    if (position !== undefined) join(this.#group, this, position, false);
  }
}
