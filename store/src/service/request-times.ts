/**
 * Times operations from the arrival of their message to the turn in which their answers leave. No operation reads the clock or allocates for that:
 * those of one message and kind share a sink, which counts its answers, and the end of the turn books them all.
 */
import type { Durations, Clock, RheaError } from "@rhea/common";
import type { ReadResultInit } from "@rhea/proto";
import type { TurnQueue, TurnTask } from "../engine/turn-queue.js";
import type { ParkedRead, ReadyRead, ReplySink } from "../region/reply-sink.js";

type StreamSink = Required<ReplySink>;

/** The times of one stream's operations. */
export class RequestTimes implements TurnTask {
  readonly #clock: Clock;
  readonly #replies: TurnQueue;
  /** The newest sink of each kind of operation. */
  readonly #newest = new Map<Durations, TimedSink>();
  /** Those with answers that are not booked yet. */
  readonly #answered: TimedSink[] = [];

  constructor(clock: Clock, replies: TurnQueue) {
    this.#clock = clock;
    this.#replies = replies;
  }

  /** Where an operation that came at `sinceMs` is answered, so that it counts in `times` (undefined: nowhere) on its way to `sink`. */
  timed(times: Durations | undefined, sinceMs: number, sink: StreamSink): ReplySink {
    if (times === undefined) return sink;
    const newest = this.#newest.get(times);
    if (newest?.sinceMs === sinceMs && newest.sink === sink) return newest;
    const made = new TimedSink(this, times, sinceMs, sink);
    this.#newest.set(times, made);
    return made;
  }

  /** Counts an answer. */
  note(sink: TimedSink): void {
    if (sink.answers++ === 0 && this.#answered.push(sink) === 1) this.#replies.schedule(this);
  }

  runTurn(): void {
    const nowMs = this.#clock.monotonicMs();
    for (let sink = this.#answered.pop(); sink !== undefined; sink = this.#answered.pop()) {
      sink.times.add(nowMs - sink.sinceMs, sink.answers);
      sink.answers = 0;
    }
  }
}

class TimedSink implements StreamSink {
  readonly #owner: RequestTimes;
  readonly times: Durations;
  readonly sinceMs: number;
  readonly sink: StreamSink;
  /** Not booked yet. */
  answers = 0;

  constructor(owner: RequestTimes, times: Durations, sinceMs: number, sink: StreamSink) {
    this.#owner = owner;
    this.times = times;
    this.sinceMs = sinceMs;
    this.sink = sink;
  }

  command(id: number, result: Uint8Array): void {
    this.sink.command(id, result);
    this.#owner.note(this);
  }

  read(id: number, result: ReadResultInit): void {
    this.sink.read(id, result);
    this.#owner.note(this);
  }

  error(id: number, error: RheaError): void {
    this.sink.error(id, error);
    this.#owner.note(this);
  }

  /** A wait for a lock or a change is no latency: the read counts up to here. */
  park(id: number, bytes: number, onGone: () => void): ParkedRead {
    const parked = this.sink.park(id, bytes, onGone);
    this.#owner.note(this);
    return parked;
  }

  onValuesRead(bytes: number): void {
    this.sink.onValuesRead(bytes);
  }

  onSlowWork(ms: number): void {
    this.sink.onSlowWork(ms);
  }

  whenReady(read: ReadyRead): void {
    this.sink.whenReady(read);
  }
}
