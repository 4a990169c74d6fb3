/**
 * Measures request latency from a message's arrival to the flush of its responses. To avoid a clock read and an
 * allocation per operation, those of one message and kind share a counting sink, which is recorded at the flush.
 */
import type { Durations, Clock, RheaError } from "@rhea/common";
import type { ReadResultInit } from "@rhea/proto";
import type { FlushQueue, Flushable } from "../base/flush-queue.js";
import type { ParkedRead, ReadyRead, ReplySink } from "../region/reply-sink.js";

type StreamSink = Required<ReplySink>;

/** The times of one stream's operations. */
export class RequestTimes implements Flushable {
  readonly #clock: Clock;
  readonly #replies: FlushQueue;
  /** The newest sink of each kind of operation. */
  readonly #newest = new Map<Durations, TimedSink>();
  /** Those with responses that are not recorded yet. */
  readonly #answered: TimedSink[] = [];

  constructor(clock: Clock, replies: FlushQueue) {
    this.#clock = clock;
    this.#replies = replies;
  }

  /** Wraps `sink` to record the latency since `sinceMs` in `times`, if given. */
  timed(times: Durations | undefined, sinceMs: number, sink: StreamSink): ReplySink {
    if (times === undefined) return sink;
    const newest = this.#newest.get(times);
    if (newest?.sinceMs === sinceMs && newest.sink === sink) return newest;
    const made = new TimedSink(this, times, sinceMs, sink);
    this.#newest.set(times, made);
    return made;
  }

  /** The same for a pack, whose response counts for each of its calls. */
  timedPack(times: Durations | undefined, sinceMs: number, sink: StreamSink, calls: number): ReplySink {
    return times === undefined ? sink : Object.assign(new TimedSink(this, times, sinceMs, sink), { calls });
  }

  /** Counts a response. */
  note(sink: TimedSink): void {
    if (sink.responses === 0 && this.#answered.push(sink) === 1) this.#replies.schedule(this);
    sink.responses += sink.calls;
  }

  flush(): void {
    const nowMs = this.#clock.monotonicMs();
    for (let sink = this.#answered.pop(); sink !== undefined; sink = this.#answered.pop()) {
      sink.times.add(nowMs - sink.sinceMs, sink.responses);
      sink.responses = 0;
    }
  }
}

class TimedSink implements StreamSink {
  readonly #owner: RequestTimes;
  readonly times: Durations;
  readonly sinceMs: number;
  readonly sink: StreamSink;
  /** Not recorded yet. */
  responses = 0;
  /** The calls that a response answers. */
  calls = 1;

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

  /** Latency is recorded up to the moment of parking, without the wait for a lock or a change. */
  park(id: number, bytes: number, onGone: () => void): ParkedRead {
    const parked = this.sink.park(id, bytes, onGone);
    this.#owner.note(this);
    return parked;
  }

  unpack(id: number, calls: number): void {
    this.calls = 1;
    this.sink.unpack(id, calls);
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
